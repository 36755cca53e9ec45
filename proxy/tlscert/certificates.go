package tlscert

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// errNoCertificate is returned for a handshake if there is no certificate at all.
var errNoCertificate = errors.New("there is no certificate")

// Certificates holds the certificates of a listener. Create it with New. It is safe for
// concurrent use.
type Certificates struct {
	current        atomic.Pointer[nameIndex]                   // read by handshakes without a lock
	challengeCerts atomic.Pointer[map[string]*tls.Certificate] // for tls-alpn-01, by name

	mu          sync.Mutex                    // protects the fields below
	sourceOrder []string                      // keys of sources, in the order in which they were added
	sources     map[string][]*tls.Certificate // by path, or "acme"
}

// nameIndex maps names to certificates. It is immutable.
type nameIndex struct {
	names map[string][]*tls.Certificate // a wildcard is stored as *.example.org
	all   []*tls.Certificate            // in order of precedence
}

// New returns an empty set of certificates.
func New() *Certificates {
	set := &Certificates{sources: map[string][]*tls.Certificate{}}
	set.current.Store(&nameIndex{})
	return set
}

// Replace replaces the certificates of a source. If several sources have a certificate for
// a name, the source that was added first takes precedence. Its first certificate is the
// default for clients without a server name.
func (set *Certificates) Replace(source string, certs []*tls.Certificate) {
	set.mu.Lock()
	defer set.mu.Unlock()
	if _, known := set.sources[source]; !known {
		set.sourceOrder = append(set.sourceOrder, source)
	}
	set.sources[source] = certs
	index := &nameIndex{names: map[string][]*tls.Certificate{}}
	for _, s := range set.sourceOrder {
		for _, c := range set.sources[s] {
			index.all = append(index.all, c)
			for _, n := range namesOf(c.Leaf) {
				index.names[n] = append(index.names[n], c)
			}
		}
	}
	set.current.Store(index)
}

// namesOf returns the names in a certificate, in lower case.
func namesOf(leaf *x509.Certificate) (names []string) {
	for _, n := range leaf.DNSNames {
		names = append(names, strings.ToLower(n))
	}
	for _, ip := range leaf.IPAddresses {
		names = append(names, ip.String())
	}
	if len(names) == 0 && leaf.Subject.CommonName != "" {
		names = append(names, strings.ToLower(leaf.Subject.CommonName))
	}
	return names
}

// Get implements tls.Config.GetCertificate. It looks for a certificate for the requested name, then
// for a matching wildcard, and then falls back to the first certificate. In each step it prefers a
// key type that the client supports.
func (set *Certificates) Get(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
	index := set.current.Load()
	name := strings.ToLower(strings.TrimSuffix(hello.ServerName, "."))
	if c := firstSupported(hello, index.names[name]); c != nil {
		return c, nil
	}
	if _, parent, ok := strings.Cut(name, "."); ok {
		if c := firstSupported(hello, index.names["*."+parent]); c != nil {
			return c, nil
		}
	}
	if c := firstSupported(hello, index.all); c != nil {
		return c, nil
	}
	return nil, errNoCertificate
}

// firstSupported returns the first of certs that the client supports. If the client supports none,
// it returns the first anyway, so that the handshake fails with a precise error. It returns nil if
// certs is empty.
func firstSupported(hello *tls.ClientHelloInfo, certs []*tls.Certificate) *tls.Certificate {
	for _, c := range certs {
		if len(certs) == 1 || hello.SupportsCertificate(c) == nil {
			return c
		}
	}
	if len(certs) > 0 {
		return certs[0]
	}
	return nil
}

// Info describes a certificate on the status page.
type Info struct {
	Names  []string  `json:"names"`
	Source string    `json:"source"`
	Issuer string    `json:"issuer"`
	Ends   time.Time `json:"ends"`
}

// List describes all certificates.
func (set *Certificates) List() []Info {
	set.mu.Lock()
	defer set.mu.Unlock()
	infos := []Info{}
	for _, s := range set.sourceOrder {
		for _, c := range set.sources[s] {
			infos = append(infos, Info{Names: namesOf(c.Leaf), Source: s, Issuer: c.Leaf.Issuer.String(), Ends: c.Leaf.NotAfter})
		}
	}
	return infos
}
