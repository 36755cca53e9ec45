// Package v3api implements the services of version 3 of etcd's API on a store.
//
// The package has no transport. Register passes the table in methods.go to a gRPC server or to the
// JSON gateway, so that both follow the same rules. A transport must put a *Conn in the context of
// each call, as the AuthInfo of gRPC's peer, and it gets each response as a *Response.
//
// A call identifies its client, checks the permissions, and then either reads an immutable view of
// the keyspace or commits a request to the log. Reads of many keys take turns (scan.go), and all but
// small responses need a reservation (package inflight). Expensive requests therefore neither
// exhaust the memory nor delay other requests.
package v3api

import (
	"context"
	"log/slog"
	"runtime"
	"sync/atomic"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"

	"pingd/kv/etcd/access"
	"pingd/kv/etcd/inflight"
	"pingd/kv/etcd/store"
	"pingd/kv/etcd/watch"
	"pingd/kv/resp/session"
)

// These versions are reported to clients, which choose features by them. They name the release of
// etcd whose behavior this package follows.
const (
	ServerVersion  = "3.7.4"
	ClusterVersion = "3.7.0"
)

// MaxMessageSize is the size of the largest request that a transport reads. It is above the limit
// for writes, so that a write slightly over that limit gets etcd's error.
const MaxMessageSize = 2 << 20

// Config configures an API. All fields are required.
type Config struct {
	Store     *store.Store
	Hub       *watch.Hub
	Authority *access.Authority
	Responses *inflight.Limiter
	Logger    *slog.Logger
}

// API implements the services. It is safe for concurrent use.
type API struct {
	store     *store.Store
	hub       *watch.Hub
	auth      *access.Authority
	responses *inflight.Limiter
	log       *slog.Logger
	logLimit  session.LogLimiter

	methods    []*method
	scans      turns // for reads of many keys
	bulkWrites turns // for writes that return many keys
	panics     atomic.Int64

	stopped context.Context // done after Stop
	stop    context.CancelFunc
}

// New returns an API.
func New(cfg Config) *API {
	a := &API{
		store:      cfg.Store,
		hub:        cfg.Hub,
		auth:       cfg.Authority,
		responses:  cfg.Responses,
		log:        cfg.Logger,
		scans:      make(turns, max(runtime.GOMAXPROCS(0)/2, 1)),
		bulkWrites: make(turns, maxBulkWrites),
	}
	a.stopped, a.stop = context.WithCancel(context.Background())
	a.methods = a.listMethods()
	return a
}

// Stop ends the streams and the calls that wait for a lock, now and in the future, with an error
// that makes clients continue at another node. Other calls are still served.
func (a *API) Stop() { a.stop() }

// Counts calls report with the number of finished calls for each method and result that has occurred.
func (a *API) Counts(report func(method string, code codes.Code, calls int64)) {
	for _, m := range a.methods {
		for code := range m.results {
			if calls := m.results[code].Load(); calls > 0 {
				report(m.name, codes.Code(code), calls)
			}
		}
	}
}

// Panics returns the number of calls that have ended with a panic.
func (a *API) Panics() int64 { return a.panics.Load() }

// header returns the header of a response at the given revision.
func (a *API) header(revision int64) *pb.ResponseHeader {
	header := a.currentHeader()
	header.Revision = revision
	return header
}

// currentHeader returns the header of a response that depends on no particular revision.
func (a *API) currentHeader() *pb.ResponseHeader {
	h := a.store.Header()
	return &pb.ResponseHeader{ClusterId: h.ClusterID, MemberId: h.MemberID, RaftTerm: h.Term, Revision: h.Revision}
}

// checkLeader refuses a call that requires a leader if the node has lost its leader. An ordinary
// election does not count, because clients give up their watches and leases after this error.
func (a *API) checkLeader(c *call) error {
	if a.store.HasLeader() || !c.requiresLeader() {
		return nil
	}
	select {
	case <-a.store.LeaderLost():
		return rpctypes.ErrGRPCNoLeader
	default:
		return nil
	}
}
