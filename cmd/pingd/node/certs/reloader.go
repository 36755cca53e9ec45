package certs

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"pingd/kv/socket"

	"github.com/prometheus/client_golang/prometheus"
)

// Config of a Reloader.
type Config struct {
	Files

	// Name is a DNS name in the certificates of all nodes (subjectAltName), verified instead of
	// the host of the connection. Empty: the host is verified.
	Name string

	// Serves is set if the certificate is for a server, not only for a client.
	Serves bool

	Logger *slog.Logger // nil: silent
}

// checkInterval is the minimum time between two checks whether the files have changed.
const checkInterval = time.Second

// Reloader holds the certificates of its files, and reads them again when they change. It is
// safe for concurrent use.
type Reloader struct {
	cfg Config
	log *slog.Logger
	now atomic.Pointer[material]

	// dialTCP opens the connections below TLS. Tests replace it.
	dialTCP func(ctx context.Context, network, addr string) (net.Conn, error)

	mu      sync.Mutex // held while the files are checked
	checked time.Time
	warned  time.Time // when the Warnings were last logged
	failed  state     // version that could not be loaded, which is logged once

	failing atomic.Int64 // when a failed handshake was last logged, in nanoseconds
	refused prometheus.Counter
}

// Open reads the files. Its errors name the flag that is wrong.
func Open(cfg Config) (*Reloader, error) {
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	m, err := cfg.load(cfg.Serves)
	if err != nil {
		return nil, err
	}
	r := &Reloader{cfg: cfg, log: cfg.Logger.With("component", "tls"), checked: time.Now(), warned: time.Now()}
	r.dialTCP = socket.Redial(new(net.Dialer).DialContext)
	r.refused = prometheus.NewCounter(prometheus.CounterOpts{
		Name: "pingd_tls_handshakes_failed_total", Help: "TLS handshakes of clients that failed.",
	})
	r.now.Store(m)
	return r, nil
}

// Register registers the metrics: when the certificate expires, and the failed handshakes.
func (r *Reloader) Register(reg prometheus.Registerer) error {
	end := prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "pingd_tls_certificate_end_seconds", Help: "When this process's certificate ends, in Unix time; 0 if it has none.",
	}, func() float64 {
		if leaf := r.current().leaf(); leaf != nil {
			return float64(leaf.NotAfter.Unix())
		}
		return 0
	})
	return errors.Join(reg.Register(end), reg.Register(r.refused))
}

// current returns the content of the files. It first checks whether they have changed, if the
// last check was long ago.
func (r *Reloader) current() *material {
	if r.mu.TryLock() { // the other callers do not wait for the check
		if time.Since(r.checked) >= checkInterval {
			r.reload()
			r.remind()
			r.checked = time.Now()
		}
		r.mu.Unlock()
	}
	return r.now.Load()
}

// Check reads the files again now if they have changed.
func (r *Reloader) Check() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.reload()
	r.checked = time.Now()
}

// warnInterval is the time between two warnings about the same certificate.
const warnInterval = 24 * time.Hour

// remind logs the Warnings again after a day: a process may run for longer than its
// certificate is valid.
func (r *Reloader) remind() {
	if time.Since(r.warned) < warnInterval {
		return
	}
	r.warned = time.Now()
	for _, w := range r.Warnings() {
		r.log.Warn(w)
	}
}

// reload reads the files again if they have changed.
func (r *Reloader) reload() {
	s := r.cfg.state()
	if s.equal(r.now.Load().files) || r.failed != nil && s.equal(r.failed) {
		return
	}
	m, err := r.cfg.load(r.cfg.Serves)
	if err != nil {
		// Perhaps not all files have been replaced yet: the next check will find the rest.
		r.failed = s
		r.log.Warn("could not reload the certificate files", "err", err)
		return
	}
	r.failed = nil
	r.now.Store(m)
	if leaf := m.leaf(); leaf != nil {
		r.log.Info("reloaded the certificate", "file", r.cfg.Cert, "serial", leaf.SerialNumber.Text(16), "expires", leaf.NotAfter)
	} else {
		r.log.Info("reloaded the authorities", "file", r.cfg.CA)
	}
}

// ClientAuth is the kind of certificate that a listener requires from clients.
type ClientAuth int

// The kinds of ClientAuth, from the least to the most strict. Without Files.CA no certificate can
// be verified, and all are NoCert.
const (
	NoCert       ClientAuth = iota // none
	OptionalCert                   // a valid one or none
	RequiredCert                   // one signed by an authority
	NodeCert                       // that of a node: also valid for a server, and with Config.Name
)

// minVersion returns the minimum version of TLS.
func minVersion(c ClientAuth) uint16 {
	if c == NodeCert {
		return tls.VersionTLS13
	}
	return tls.VersionTLS12
}

// Server returns the configuration of a server that requires c from clients.
func (r *Reloader) Server(c ClientAuth) *tls.Config {
	return &tls.Config{
		MinVersion:             minVersion(c),
		SessionTicketsDisabled: true,
		GetConfigForClient:     func(*tls.ClientHelloInfo) (*tls.Config, error) { return r.serverNow(c), nil },
	}
}

func (r *Reloader) serverNow(c ClientAuth) *tls.Config {
	m := r.current()
	cfg := &tls.Config{
		MinVersion:                  minVersion(c),
		SessionTicketsDisabled:      true,
		DynamicRecordSizingDisabled: true, // clients need whole replies, not the first bytes early
		NextProtos:                  nil,
		ClientCAs:                   m.roots,
	}
	if m.cert != nil {
		cfg.Certificates = []tls.Certificate{*m.cert}
	}
	if m.roots == nil {
		return cfg
	}
	switch c {
	case OptionalCert:
		cfg.ClientAuth = tls.VerifyClientCertIfGiven
	case RequiredCert:
		cfg.ClientAuth = tls.RequireAndVerifyClientCert
	case NodeCert:
		cfg.ClientAuth = tls.RequireAndVerifyClientCert
		cfg.VerifyConnection = r.mustBeNode
	}
	return cfg
}

// IsApplication reports whether the client of a connection has a certificate that is not a node's.
func IsApplication(c net.Conn) bool {
	secured, ok := c.(interface{ ConnectionState() tls.ConnectionState })
	return ok && !HasNode(secured.ConnectionState())
}

// HasNode reports whether the other side has the certificate of a node, or none.
func HasNode(s tls.ConnectionState) bool {
	return len(s.PeerCertificates) == 0 || allows(s.PeerCertificates[0], x509.ExtKeyUsageServerAuth)
}

// errNoNode is the error for a client's certificate where a node's is required.
var errNoNode = errors.New("the certificate is a client's, not a node's: its extended key usage lacks serverAuth")

// mustBeNode checks that the certificate is that of a node: clients that may read and write data
// must not join the cluster.
func (r *Reloader) mustBeNode(s tls.ConnectionState) error {
	leaf := s.PeerCertificates[0]
	if !allows(leaf, x509.ExtKeyUsageServerAuth) {
		return errNoNode
	}
	if r.cfg.Name == "" {
		return nil
	}
	return leaf.VerifyHostname(r.cfg.Name)
}
