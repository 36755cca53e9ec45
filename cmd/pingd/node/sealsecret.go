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

// ownSecretFile is a file in the data directory. It holds the secret that encrypts private keys in
// a standalone store, which has no cluster secret.
const ownSecretFile = "seal-secret"

// sealSecrets returns the secrets with which the proxy encrypts (seals) the private keys that it
// keeps in the store. For a standalone store it creates ownSecretFile. An existing file is always
// read, so that keys stay readable after a cluster secret is added.
func sealSecrets(o *config.Options) (tlscert.Secrets, error) {
	s := tlscert.Secrets{Cluster: o.Secret.Lines()}
	if !o.Starts(config.Store) || !o.ServesTLS() {
		return s, nil
	}
	name := filepath.Join(o.Data, ownSecretFile)
	text, err := os.ReadFile(name)
	standalone := len(s.Cluster) == 0 && len(o.Join) == 0
	if errors.Is(err, fs.ErrNotExist) {
		if !standalone {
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
