package proxy

import (
	"bytes"
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"net/netip"
	"os"

	"github.com/quic-go/quic-go"

	"pingd/proxy/tlscert"
)

// resetKeys derives the keys for QUIC's stateless resets (RFC 9000, section 10.3).
//
// UDP has no reset. After a crash, or after a virtual address has moved, a client would keep
// sending to a process that does not know its connection until the idle timeout expires. A
// stateless reset ends the connection at once, but only if the new process has the same key as the
// old process. The key is therefore derived from a secret that all proxies know.
//
// A process resets every connection that it does not know. With one key for the whole cluster, an attacker could
// send the ID of a live connection to another machine, and get a valid reset for it (section 21.11). So each local
// address and port has its own key, and only the process that receives a connection's packets can reset it.
type resetKeys struct{ root []byte }

// resetKeyIterations makes guessing the secret expensive, because anybody can obtain a reset and
// test guesses against it offline.
const resetKeyIterations = 100_000

// bootIDFile has a random value that Linux keeps until the next boot.
const bootIDFile = "/proc/sys/kernel/random/boot_id"

// newResetKeys derives the keys from the most durable secret that is available: the cluster's
// secret, the data directory's secret, the kernel's boot ID, or else a random value.
func newResetKeys(secrets tlscert.Secrets) (resetKeys, error) {
	secret := secrets.Own
	if len(secrets.Cluster) > 0 {
		secret = secrets.Cluster[0]
	}
	if secret == "" {
		bootID, _ := os.ReadFile(bootIDFile) // other systems have none
		secret = string(bytes.TrimSpace(bootID))
	}
	if secret == "" {
		secret = rand.Text()
	}
	root, err := pbkdf2.Key(sha256.New, secret, []byte("pingd QUIC stateless reset"), resetKeyIterations, sha256.Size)
	if err != nil {
		return resetKeys{}, fmt.Errorf("derive the key for stateless resets: %w", err)
	}
	return resetKeys{root: root}, nil
}

// forAddress returns the key of a local address, or nil, which disables resets, if the address is not known.
func (k resetKeys) forAddress(local netip.AddrPort) *quic.StatelessResetKey {
	addr := local.Addr().Unmap().WithZone("")
	if !addr.IsValid() || addr.IsUnspecified() {
		return nil
	}
	mac := hmac.New(sha256.New, k.root)
	mac.Write([]byte(netip.AddrPortFrom(addr, local.Port()).String()))
	return (*quic.StatelessResetKey)(mac.Sum(nil))
}
