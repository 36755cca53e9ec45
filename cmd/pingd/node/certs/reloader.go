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

// Config configures a Reloader.
type Config struct {
	Files

	// Name is a DNS name that the certificates of all nodes contain (subjectAltName). If it is set,
	// it is verified instead of the host being dialed.
	Name string

	// Serves is set if the certificate is for a server, not only for a client.
	Serves bool

	Logger *slog.Logger // may be nil
}

// checkInterval is the minimum time between checks for changed files.
const checkInterval = time.Second

// Reloader holds the certificates from a set of files, and reloads them when the files change. It
// is safe for concurrent use.
type Reloader struct {
	cfg    Config
	log    *slog.Logger
	loaded atomic.Pointer[loadedCerts]

	// dialTCP opens the underlying connections. Tests replace it.
	dialTCP func(ctx context.Context, network, addr string) (net.Conn, error)

	mu          sync.Mutex // held while the files are checked; guards the next three fields
	lastCheck   time.Time
	lastWarning time.Time    // when the Warnings were last logged
	badVersion  filesVersion // a version that failed to load, so that it is logged only once

	lastHandshakeLog atomic.Int64 // when a failed handshake was last logged, in Unix nanoseconds
	failedHandshakes prometheus.Counter
}

// Open loads the files. Its errors name the flag that is at fault.
func Open(cfg Config) (*Reloader, error) {
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	loaded, err := cfg.load(cfg.Serves)
	if err != nil {
		return nil, err
	}
	r := &Reloader{cfg: cfg, log: cfg.Logger.With("component", "tls"), lastCheck: time.Now(), lastWarning: time.Now()}
	r.dialTCP = socket.Redial(new(net.Dialer).DialContext)
	r.failedHandshakes = prometheus.NewCounter(prometheus.CounterOpts{
		Name: "pingd_tls_handshakes_failed_total", Help: "TLS handshakes of clients that failed.",
	})
	r.loaded.Store(loaded)
	return r, nil
}

// Register registers the metrics: when the certificate expires, and the failed handshakes.
func (r *Reloader) Register(reg prometheus.Registerer) error {
	expiry := prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "pingd_tls_certificate_end_seconds", Help: "When this process's certificate expires, in Unix time; 0 if it has none.",
	}, func() float64 {
		if leaf := r.current().leaf(); leaf != nil {
			return float64(leaf.NotAfter.Unix())
		}
		return 0
	})
	return errors.Join(reg.Register(expiry), reg.Register(r.failedHandshakes))
}

// current returns the loaded certificates. If checkInterval has passed, it first reloads the files
// that have changed.
func (r *Reloader) current() *loadedCerts {
	if r.mu.TryLock() { // the other callers do not wait for the check
		if time.Since(r.lastCheck) >= checkInterval {
			r.reload()
			r.repeatWarnings()
			r.lastCheck = time.Now()
		}
		r.mu.Unlock()
	}
	return r.loaded.Load()
}

// ReloadNow reloads the files if they have changed, without waiting for checkInterval.
func (r *Reloader) ReloadNow() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.reload()
	r.lastCheck = time.Now()
}

// warnInterval is the time between two warnings about the same certificate.
const warnInterval = 24 * time.Hour

// repeatWarnings logs the Warnings once a day, because a process may run until its certificate
// expires.
func (r *Reloader) repeatWarnings() {
	if time.Since(r.lastWarning) < warnInterval {
		return
	}
	r.lastWarning = time.Now()
	for _, w := range r.Warnings() {
		r.log.Warn(w)
	}
}

// reload reads the files again if they have changed.
func (r *Reloader) reload() {
	version := r.cfg.version()
	if version.equal(r.loaded.Load().version) || (r.badVersion != nil && version.equal(r.badVersion)) {
		return
	}
	loaded, err := r.cfg.load(r.cfg.Serves)
	if err != nil {
		// Perhaps only some files have been replaced so far. A later check finds the rest.
		r.badVersion = version
		r.log.Warn("could not reload the certificate files", "err", err)
		return
	}
	r.badVersion = nil
	r.loaded.Store(loaded)
	if leaf := loaded.leaf(); leaf != nil {
		r.log.Info("reloaded the certificate", "file", r.cfg.Cert, "serial", leaf.SerialNumber.Text(16), "expires", leaf.NotAfter)
	} else {
		r.log.Info("reloaded the CA certificates", "file", r.cfg.CA)
	}
}

// ClientAuth is the kind of certificate that a listener requires from clients.
type ClientAuth int

// The values of ClientAuth, from least to most strict. Without Files.CA no certificate can be
// verified, and all behave like NoCert.
const (
	NoCert       ClientAuth = iota // no certificate is requested
	OptionalCert                   // a certificate is verified if the client sends one
	RequiredCert                   // a certificate from a trusted CA is required
	NodeCert                       // in addition, it must allow serverAuth and contain Config.Name
)

// minVersion returns the minimum TLS version for a listener with policy c.
func minVersion(c ClientAuth) uint16 {
	if c == NodeCert {
		return tls.VersionTLS13
	}
	return tls.VersionTLS12
}

// ServerConfig returns a server configuration with the client certificate policy c. It always uses
// the current certificates. protocols are offered with ALPN, the preferred protocol first.
func (r *Reloader) ServerConfig(c ClientAuth, protocols ...string) *tls.Config {
	return &tls.Config{
		MinVersion:             minVersion(c),
		SessionTicketsDisabled: true,
		GetConfigForClient:     func(*tls.ClientHelloInfo) (*tls.Config, error) { return r.currentServerConfig(c, protocols), nil },
	}
}

func (r *Reloader) currentServerConfig(c ClientAuth, protocols []string) *tls.Config {
	loaded := r.current()
	cfg := &tls.Config{
		MinVersion:                  minVersion(c),
		SessionTicketsDisabled:      true,
		DynamicRecordSizingDisabled: true, // clients need complete replies, so small first records do not help
		NextProtos:                  protocols,
		ClientCAs:                   loaded.roots,
	}
	if loaded.cert != nil {
		cfg.Certificates = []tls.Certificate{*loaded.cert}
	}
	if loaded.roots == nil {
		return cfg
	}
	switch c {
	case OptionalCert:
		cfg.ClientAuth = tls.VerifyClientCertIfGiven
	case RequiredCert:
		cfg.ClientAuth = tls.RequireAndVerifyClientCert
	case NodeCert:
		cfg.ClientAuth = tls.RequireAndVerifyClientCert
		cfg.VerifyConnection = r.verifyNodeCert
	}
	return cfg
}

// IsApplication reports whether the client of a connection has a certificate that is not a node's.
func IsApplication(c net.Conn) bool {
	secured, ok := c.(interface{ ConnectionState() tls.ConnectionState })
	return ok && !IsNodeOrAnonymous(secured.ConnectionState())
}

// IsNodeOrAnonymous reports whether the peer has a node certificate or no certificate at all.
func IsNodeOrAnonymous(s tls.ConnectionState) bool {
	return len(s.PeerCertificates) == 0 || allowsUsage(s.PeerCertificates[0], x509.ExtKeyUsageServerAuth)
}

// errNotNodeCert is returned for a client certificate where a node certificate is required.
var errNotNodeCert = errors.New("the certificate is a client's, not a node's: its extended key usage lacks serverAuth")

// verifyNodeCert checks that the peer has a node certificate. A client that may read and write data
// must not be able to join the cluster.
func (r *Reloader) verifyNodeCert(s tls.ConnectionState) error {
	leaf := s.PeerCertificates[0]
	if !allowsUsage(leaf, x509.ExtKeyUsageServerAuth) {
		return errNotNodeCert
	}
	if r.cfg.Name == "" {
		return nil
	}
	return leaf.VerifyHostname(r.cfg.Name)
}
