package node

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"pingd/cmd/pingd/config"
	"pingd/proxy/tlscert"
)

// ownSecretFile has the secret that encrypts private keys of a store that is alone and has no
// secret of a cluster.
const ownSecretFile = "seal-secret"

// sealSecrets returns what the proxy encrypts private keys in the store with.
func sealSecrets(o *config.Options) (tlscert.Secrets, error) {
	s := tlscert.Secrets{Cluster: o.Secret.Lines()}
	if !o.Starts(config.Store) || !o.ServesTLS() {
		return s, nil
	}
	name := filepath.Join(o.Data, ownSecretFile)
	text, err := os.ReadFile(name)
	alone := len(s.Cluster) == 0 && len(o.Join) == 0
	if errors.Is(err, fs.ErrNotExist) {
		if !alone {
			return s, nil
		}
		text = []byte(rand.Text() + rand.Text())
		err = os.WriteFile(name, text, 0o600)
	}
	if err != nil {
		return s, fmt.Errorf("secret for private keys: %w", err)
	}
	s.Own = string(text)
	return s, nil
}
