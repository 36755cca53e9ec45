package node

import (
	"context"
	"log/slog"
	"net"

	"pingd/cmd/pingd/config"
	"pingd/cmd/pingd/node/certs"
	"pingd/kv/replica/transport"
)

// tlsRequired is the reply to a Redis or Sentinel client without TLS.
const tlsRequired = "-ERR this port speaks TLS only: redis-cli --tls --cacert FILE, rediss://, or pingd with --tls-ca\r\n"

// OpenCerts reads the certificates of o; nil if it names none. log may be nil.
func OpenCerts(o config.Options, log *slog.Logger) (*certs.Reloader, error) {
	if !o.TLS() {
		return nil, nil
	}
	if o.TLSCa == "" {
		trustPublicRoots()
	}
	k, err := certs.Open(certs.Config{
		Files: certs.Files{Cert: o.TLSCert, Key: o.TLSKey, CA: o.TLSCa},
		Name:  o.TLSName, Serves: o.Command == "", Logger: log,
	})
	if err != nil {
		return nil, err
	}
	if log != nil {
		for _, w := range k.Warnings() {
			log.Warn(w)
		}
	}
	return k, nil
}

// clientAuth returns which clients the Redis and Sentinel ports accept.
func clientAuth(o config.Options) certs.ClientAuth {
	switch o.AuthClients() {
	case config.AuthYes:
		return certs.RequiredCert
	case config.AuthOptional:
		return certs.OptionalCert
	}
	return certs.NoCert
}

// adminClientAuth returns the same for the admin port. It never requires a certificate in the
// handshake, because /healthz and /readyz need none.
func adminClientAuth(o config.Options) certs.ClientAuth {
	return min(clientAuth(o), certs.OptionalCert)
}

// withTLS adds TLS to the listener of a flag if it is a port of the cluster. The admin server
// and the proxy add TLS themselves.
func withTLS(ln net.Listener, flag string, o config.Options, certificates *certs.Reloader) net.Listener {
	if certificates == nil {
		return ln
	}
	switch flag {
	case "redis-addr", "sentinel-addr":
		return certificates.Listen(ln, clientAuth(o), tlsRequired)
	case "raft-addr":
		return certificates.Listen(ln, certs.NodeCert, transport.WantsTLS)
	}
	return ln
}

// StoreDialer returns the function that dials Redis addresses; nil without TLS.
func StoreDialer(certificates *certs.Reloader) func(ctx context.Context, addr, name string) (net.Conn, error) {
	if certificates == nil {
		return nil
	}
	return certificates.Dial
}

// AdminDialer returns the function that dials admin listeners; nil without TLS.
func AdminDialer(certificates *certs.Reloader) func(ctx context.Context, network, addr string) (net.Conn, error) {
	if certificates == nil {
		return nil
	}
	return func(ctx context.Context, _, addr string) (net.Conn, error) { return certificates.Dial(ctx, addr, "") }
}

// raftDialer returns the function that dials the Raft ports of other nodes; nil without TLS.
func raftDialer(certificates *certs.Reloader) func(ctx context.Context, addr string) (net.Conn, error) {
	if certificates == nil {
		return nil
	}
	return certificates.DialNode
}
