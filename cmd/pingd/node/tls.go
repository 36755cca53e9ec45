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

// httpsRequired is the response to an etcd client without TLS.
const httpsRequired = "HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain\r\nConnection: close\r\n\r\n" +
	"this port speaks TLS only: etcdctl --endpoints=https://HOST:PORT --cacert=FILE\n"

// OpenCerts loads the cluster certificates named in o. It returns nil if o does not use TLS. log
// may be nil.
func OpenCerts(o config.Options, log *slog.Logger) (*certs.Reloader, error) {
	if !o.UsesTLS() {
		return nil, nil
	}
	if o.TLSCa == "" {
		// Without --tls-ca the system's CAs are used. A container image may have none, so add a built-in
		// list as a fallback.
		trustPublicRoots()
	}
	// A subcommand is only a client, so its certificate need not be valid for a server.
	reloader, err := certs.Open(certs.Config{
		Files: certs.Files{Cert: o.TLSCert, Key: o.TLSKey, CA: o.TLSCa},
		Name:  o.TLSName, Serves: o.Command == "", Logger: log,
	})
	if err != nil {
		return nil, err
	}
	if log != nil {
		for _, w := range reloader.Warnings() {
			log.Warn(w)
		}
	}
	return reloader, nil
}

// clientAuth returns the client certificate policy of the Redis, Sentinel and etcd ports.
func clientAuth(o config.Options) certs.ClientAuth {
	switch o.AuthClients() {
	case config.AuthYes:
		return certs.RequiredCert
	case config.AuthOptional:
		return certs.OptionalCert
	}
	return certs.NoCert
}

// adminClientAuth returns the client certificate policy of the admin port. It never requires a
// certificate in the handshake, because /healthz and /readyz need none. The policies are ordered
// from the most lenient to the strictest.
func adminClientAuth(o config.Options) certs.ClientAuth {
	return min(clientAuth(o), certs.OptionalCert)
}

// withTLS wraps the Redis, Sentinel, etcd and Raft listeners in TLS and returns other listeners
// unchanged. The admin server and the proxy handle TLS themselves.
func withTLS(ln net.Listener, flag string, o config.Options, certificates *certs.Reloader) net.Listener {
	if certificates == nil {
		return ln
	}
	switch flag {
	case "redis-addr", "sentinel-addr":
		return certificates.Listen(ln, clientAuth(o), tlsRequired)
	case "etcd-addr":
		// A client that offers both protocols gets HTTP/1.1. gRPC clients offer only HTTP/2.
		return certificates.Listen(ln, clientAuth(o), httpsRequired, "http/1.1", "h2")
	case "raft-addr":
		return certificates.Listen(ln, certs.NodeCert, transport.WantsTLS)
	}
	return ln
}

// StoreDialer returns the function that dials Redis addresses with TLS, or nil without TLS.
func StoreDialer(certificates *certs.Reloader) func(ctx context.Context, addr, name string) (net.Conn, error) {
	if certificates == nil {
		return nil
	}
	return certificates.Dial
}

// AdminDialer returns the function that dials admin listeners with TLS, or nil without TLS.
func AdminDialer(certificates *certs.Reloader) func(ctx context.Context, network, addr string) (net.Conn, error) {
	if certificates == nil {
		return nil
	}
	return func(ctx context.Context, _, addr string) (net.Conn, error) { return certificates.Dial(ctx, addr, "") }
}

// raftDialer returns the function that dials other nodes' Raft ports with TLS, or nil without TLS.
func raftDialer(certificates *certs.Reloader) func(ctx context.Context, addr string) (net.Conn, error) {
	if certificates == nil {
		return nil
	}
	return certificates.DialNode
}
