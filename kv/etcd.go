package kv

import (
	"context"
	"net"

	"github.com/prometheus/client_golang/prometheus"

	"pingd/kv/engine/mvcc"
	"pingd/kv/etcd"
	"pingd/kv/etcd/access"
	"pingd/kv/replica"
	"pingd/kv/server"
)

// EtcdConfig configures etcd's API on a node.
type EtcdConfig struct {
	Listener   net.Listener  // nil turns the API off; the node closes it
	URL        string        // at which clients reach Listener; announced to the other nodes
	Settings   mvcc.Settings // for the whole cluster; a zero field keeps the cluster's value
	MaxClients int           // default 10000
}

// etcdPort serves etcd's API to the users of the node's Redis port.
type etcdPort struct {
	*etcd.Server
	metrics        prometheus.Registerer // may be nil
	wrongPasswords prometheus.Collector
}

func newEtcdPort(cfg Config, r *replica.Replica, redis *server.Server) (*etcdPort, error) {
	authority := access.New(access.Config{Passwords: cfg.Passwords, Users: redis, Logger: cfg.Logger.With("component", "etcd")})
	srv, err := etcd.New(etcd.Config{
		Listener:   cfg.Etcd.Listener,
		Replica:    r,
		Settings:   cfg.Etcd.Settings,
		Authority:  authority,
		MaxClients: cfg.Etcd.MaxClients,
		Logger:     cfg.Logger,
		Metrics:    cfg.Metrics,
	})
	if err != nil {
		return nil, err
	}
	wrongPasswords := prometheus.NewCounterFunc(
		prometheus.CounterOpts{Name: "pingd_etcd_wrong_passwords_total", Help: "Failed logins of etcd clients."},
		func() float64 { return float64(authority.WrongPasswords()) },
	)
	return &etcdPort{Server: srv, metrics: cfg.Metrics, wrongPasswords: wrongPasswords}, nil
}

// Run serves until ctx is done.
func (p *etcdPort) Run(ctx context.Context) error {
	if p.metrics != nil {
		p.metrics.MustRegister(p.wrongPasswords)
		defer p.metrics.Unregister(p.wrongPasswords) // the process may start another node
	}
	return p.Server.Run(ctx)
}
