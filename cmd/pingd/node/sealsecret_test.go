package node

import (
	"os"
	"path/filepath"
	"testing"

	"pingd/cmd/pingd/config"
)

// A standalone store encrypts private keys even without a cluster secret. It keeps its own secret
// after a restart and after a cluster secret is added.
func TestStandaloneStoreSecret(t *testing.T) {
	dir := t.TempDir()
	o := config.Options{}
	o.Role, o.Data, o.ProxyCert = []string{config.All}, dir, []string{"x"}
	first, err := sealSecrets(&o)
	if err != nil || len(first.Own) < 32 {
		t.Fatal(first, err)
	}
	if info, err := os.Stat(filepath.Join(dir, ownSecretFile)); err != nil || info.Mode().Perm() != 0o600 {
		t.Error(info, err)
	}
	o.Secret = config.NewSecret("of the cluster")
	if again, err := sealSecrets(&o); err != nil || again.Own != first.Own || len(again.Cluster) != 1 {
		t.Error(again, err)
	}
	// A store that joins a cluster must not get a secret of its own.
	o.Data = t.TempDir()
	o.Secret = config.Secret{}
	o.Join = []string{"h1"}
	if s, err := sealSecrets(&o); err != nil || s.Own != "" {
		t.Errorf("the other nodes could not read what %v encrypts, %v", s, err)
	}
}
