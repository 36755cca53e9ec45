// Package etcd serves etcd's API on one port: gRPC, the JSON gateway and the v2 keys API.
package etcd

import (
	"context"
	"log/slog"
	"net"

	"github.com/prometheus/client_golang/prometheus"

	_ "go.etcd.io/etcd/api/v3/etcdserverpb"

	"pingd/kv/engine/mvcc"
	"pingd/kv/etcd/access"
	"pingd/kv/replica"
)

// Config configures a Server.
type Config struct {
	// Listener may return TLS connections (anything with ConnectionState). The server closes it. With
	// TLS, ALPN must prefer http/1.1 to h2, so that only gRPC clients choose HTTP/2.
	Listener   net.Listener
	Replica    *replica.Replica // must not be running yet
	Settings   mvcc.Settings
	Authority  *access.Authority // default: access.Open()
	MaxClients int               // connections; default 10000
	Logger     *slog.Logger
	Metrics    prometheus.Registerer
}

// Status is the part of /status about etcd's API.
type Status struct {
	mvcc.Stats
	Watches int `json:"watches"` // on this node
	Clients int `json:"clients"` // connections to this node
}

type Server struct{}

func New(cfg Config) (*Server, error) { panic("stub") }

// Run serves until ctx is done, lets requests in flight finish, and ends streams so that clients reconnect elsewhere.
func (s *Server) Run(ctx context.Context) error { panic("stub") }

// Close releases a Server whose Run was never called.
func (s *Server) Close() error   { panic("stub") }
func (s *Server) Status() Status { panic("stub") }
