package remote

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"pingd/kv/engine/mvcc"
)

const (
	connectTimeout = 5 * time.Second
	callTimeout    = 30 * time.Second
	maxResponse    = 32 << 20

	// A call tries each endpoint this many times, with a pause that outlasts an election.
	callRounds = 3
	roundPause = time.Second
)

// errCompacted reports that the source has discarded the revision that was being read.
var errCompacted = errors.New("the source compacted its history during each attempt to read it\nhint: run the command again, or let etcd keep more history (--auto-compaction-retention)")

// v3Client calls the gRPC API of the source. It moves to the next endpoint when a call fails, and
// logs in again when its token expires. It is safe for concurrent use.
type v3Client struct {
	source Source
	conns  []*grpc.ClientConn // one for each endpoint; they connect when they are first used

	mu        sync.Mutex // guards the fields below
	current   int        // the index of the endpoint that responded last
	token     string
	clusterID uint64 // of the first response
}

func newV3Client(source Source) (*v3Client, error) {
	transport := insecure.NewCredentials()
	if source.TLS != nil {
		transport = credentials.NewTLS(source.TLS)
	}
	c := &v3Client{source: source}
	for _, endpoint := range source.Endpoints {
		conn, err := grpc.NewClient("passthrough:///"+endpoint, grpc.WithTransportCredentials(transport), grpc.WithNoProxy(),
			grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxResponse)))
		if err != nil {
			c.close()
			return nil, err
		}
		c.conns = append(c.conns, conn)
	}
	return c, nil
}

func (c *v3Client) close() {
	for _, conn := range c.conns {
		_ = conn.Close() // only read from
	}
}

// probe reports whether any endpoint responds to gRPC, if only with an error of etcd.
func (c *v3Client) probe(ctx context.Context) bool {
	for i, conn := range c.conns {
		ctx, cancel := context.WithTimeout(ctx, connectTimeout)
		_, err := pb.NewKVClient(conn).Range(ctx, &pb.RangeRequest{Key: []byte{0}, CountOnly: true, Serializable: true})
		cancel()
		if err == nil || strings.HasPrefix(status.Convert(err).Message(), "etcdserver: ") {
			c.current = i
			return true
		}
	}
	return false
}

// response is any response of etcd.
type response interface{ GetHeader() *pb.ResponseHeader }

// call sends a request that only reads, and retries it while the source is unavailable.
func call[R response](ctx context.Context, c *v3Client, send func(context.Context, *grpc.ClientConn) (R, error)) (resp R, err error) {
	c.mu.Lock()
	first := c.current
	c.mu.Unlock()
	for attempt := range callRounds * len(c.conns) {
		if attempt > 0 && attempt%len(c.conns) == 0 {
			if err := pause(ctx, roundPause); err != nil {
				return resp, err
			}
		}
		index := (first + attempt) % len(c.conns)
		err = c.withToken(ctx, c.conns[index], func(ctx context.Context) (err error) {
			resp, err = send(ctx, c.conns[index])
			return err
		})
		switch code := status.Code(err); {
		case ctx.Err() != nil:
			return resp, ctx.Err()
		case err == nil:
			return resp, c.recordResponse(index, resp.GetHeader())
		case code != codes.Unavailable && code != codes.DeadlineExceeded:
			return resp, explainStatus(err)
		}
	}
	return resp, fmt.Errorf("%w\nhint: use etcd's port for clients, not the port for peers. etcdctl endpoint health shows whether etcd has a leader", explainStatus(err))
}

// withToken runs a call with the client's token. If the source asks for a token, it logs in and
// runs the call again. A source without authentication never asks.
func (c *v3Client) withToken(ctx context.Context, conn *grpc.ClientConn, run func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	c.mu.Lock()
	token := c.token
	c.mu.Unlock()
	attach := func() context.Context {
		if token == "" {
			return ctx
		}
		return metadata.AppendToOutgoingContext(ctx, rpctypes.TokenFieldNameGRPC, token)
	}
	err := run(attach())
	// With a client certificate and no token, etcd takes the certificate's name as the user.
	wantsLogin := isError(err, rpctypes.ErrGRPCUserEmpty) || isError(err, rpctypes.ErrGRPCPermissionDenied) ||
		isError(err, rpctypes.ErrGRPCInvalidAuthToken) || isError(err, rpctypes.ErrGRPCAuthOldRevision)
	if !wantsLogin || c.source.User == "" {
		return err
	}
	login, err := pb.NewAuthClient(conn).Authenticate(ctx, &pb.AuthenticateRequest{Name: c.source.User, Password: c.source.Password})
	if err != nil {
		return err
	}
	token = login.Token
	c.mu.Lock()
	c.token = token
	c.mu.Unlock()
	return run(attach())
}

// loggedIn reports whether the source has asked for a login.
func (c *v3Client) loggedIn() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.token != ""
}

// recordResponse remembers which endpoint responded, and checks that it belongs to the same cluster
// as the others. Otherwise a copy could combine the keys of two clusters.
func (c *v3Client) recordResponse(index int, header *pb.ResponseHeader) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.current = index
	id := header.GetClusterId()
	if c.clusterID == 0 {
		c.clusterID = id
	}
	if id != 0 && id != c.clusterID {
		return fmt.Errorf("%s belongs to another cluster than the other endpoints", c.source.Endpoints[index])
	}
	return nil
}

// isError reports whether a server responded with one of etcd's errors. The code of some errors
// differs between versions, so it compares the texts.
func isError(err, etcdError error) bool {
	return err != nil && strings.HasPrefix(status.Convert(err).Message(), status.Convert(etcdError).Message())
}

// explainStatus turns a gRPC error into an error for the user.
func explainStatus(err error) error {
	message := status.Convert(err).Message()
	switch {
	case isError(err, rpctypes.ErrGRPCCompacted):
		return errCompacted
	case status.Code(err) == codes.ResourceExhausted:
		return fmt.Errorf("%w: %s", errPageTooLarge, message)
	case isError(err, rpctypes.ErrGRPCUserEmpty):
		return errors.New("the source needs a user and a password" + loginHint)
	case isError(err, rpctypes.ErrGRPCAuthFailed):
		return errors.New("the source refused the user or the password" + loginHint)
	case isError(err, rpctypes.ErrGRPCPermissionDenied):
		return errors.New("the user may not read all keys of the source" + loginHint)
	}
	return errors.New(message)
}

const loginHint = "\nhint: etcd://root:PASSWORD@HOST:2379, or set ETCDCTL_USER=root:PASSWORD"

// revision returns the current revision of the source.
func (c *v3Client) revision(ctx context.Context) (int64, error) {
	resp, err := call(ctx, c, func(ctx context.Context, conn *grpc.ClientConn) (*pb.RangeResponse, error) {
		return pb.NewKVClient(conn).Range(ctx, &pb.RangeRequest{Key: []byte{0}, CountOnly: true})
	})
	return resp.GetHeader().GetRevision(), err
}

// rangeAt returns a function that reads the keys as they were at a revision.
func (c *v3Client) rangeAt(ctx context.Context, revision int64) rangeFunc {
	return func(r mvcc.KeyRange, limit int64) (*mvcc.RangeResult, error) {
		resp, err := call(ctx, c, func(ctx context.Context, conn *grpc.ClientConn) (*pb.RangeResponse, error) {
			return pb.NewKVClient(conn).Range(ctx, &pb.RangeRequest{Key: r.Key, RangeEnd: r.End, Limit: limit, Revision: revision})
		})
		if err != nil {
			return nil, err
		}
		page := &mvcc.RangeResult{More: resp.More, Count: resp.Count}
		for _, kv := range resp.Kvs {
			page.KVs = append(page.KVs, &mvcc.KeyValue{
				Key: kv.Key, Value: kv.Value, CreateRevision: kv.CreateRevision, ModRevision: kv.ModRevision, Version: kv.Version, Lease: kv.Lease,
			})
		}
		return page, nil
	}
}

// leaseIDs lists the leases of the source. It returns none if the source cannot list them, as
// before etcd 3.3.
func (c *v3Client) leaseIDs(ctx context.Context) (ids []int64, err error) {
	resp, err := call(ctx, c, func(ctx context.Context, conn *grpc.ClientConn) (*pb.LeaseLeasesResponse, error) {
		resp, err := pb.NewLeaseClient(conn).LeaseLeases(ctx, &pb.LeaseLeasesRequest{})
		if status.Code(err) == codes.Unimplemented {
			return nil, nil
		}
		return resp, err
	})
	for _, lease := range resp.GetLeases() {
		ids = append(ids, lease.ID)
	}
	return ids, err
}

// grantedTTL returns the TTL in seconds with which a lease was granted, or 0 if the lease has ended.
func (c *v3Client) grantedTTL(ctx context.Context, id int64) (int64, error) {
	resp, err := call(ctx, c, func(ctx context.Context, conn *grpc.ClientConn) (*pb.LeaseTimeToLiveResponse, error) {
		resp, err := pb.NewLeaseClient(conn).LeaseTimeToLive(ctx, &pb.LeaseTimeToLiveRequest{ID: id})
		if isError(err, rpctypes.ErrGRPCLeaseNotFound) {
			return nil, nil
		}
		return resp, err
	})
	if resp.GetTTL() < 0 {
		return 0, err
	}
	return resp.GetGrantedTTL(), err
}

func pause(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(d):
		return nil
	}
}
