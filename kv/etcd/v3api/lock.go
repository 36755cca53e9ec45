package v3api

import (
	"context"
	"fmt"
	"slices"
	"time"

	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"pingd/kv/engine/mvcc"
	"pingd/kv/etcd/access"
	"pingd/kv/etcd/watch"
)

// A lock or an election is a queue of keys named NAME/LEASE, with the lease in hexadecimal. The key
// that was created first owns the lock. etcd's client libraries use the same keys when they lock
// without these services, so both kinds of clients exclude each other.

const (
	// defaultLockTTL is the TTL, in seconds, of the lease for a request that names none.
	defaultLockTTL = 60

	// detachedTimeout limits a write that continues after its call has ended.
	detachedTimeout = 7 * time.Second
)

var errSessionExpired = status.Error(codes.Unknown, "mutex: session is expired")

func (a *API) lock(c *call, r *v3lockpb.LockRequest) (*v3lockpb.LockResponse, error) {
	owner, revision, err := a.acquire(c, r.Name, r.Lease, nil)
	if err != nil {
		return nil, err
	}
	return &v3lockpb.LockResponse{Header: a.header(revision), Key: owner.Key}, nil
}

func (a *API) unlock(c *call, r *v3lockpb.UnlockRequest) (*v3lockpb.UnlockResponse, error) {
	response, err := a.writeOp(c, r, mvcc.Op{Delete: &mvcc.Delete{KeyRange: mvcc.KeyRange{Key: r.Key}}})
	if err != nil {
		return nil, err
	}
	return &v3lockpb.UnlockResponse{Header: a.header(response.Revision)}, nil
}

func queueKeys(name []byte) mvcc.KeyRange { return mvcc.Prefix(slices.Concat(name, []byte("/"))) }

// ifCreatedAt returns a transaction that runs op if key was created at the given revision.
func ifCreatedAt(key []byte, revision int64, op mvcc.Op) *mvcc.Txn {
	compare := mvcc.Compare{KeyRange: mvcc.KeyRange{Key: key}, Target: mvcc.CompareCreateRevision, Number: revision}
	return &mvcc.Txn{Compare: []mvcc.Compare{compare}, Success: []mvcc.Op{op}}
}

// deleteIfCreatedAt returns the request with which a key leaves its queue.
func deleteIfCreatedAt(key []byte, revision int64) *mvcc.Request {
	remove := mvcc.Op{Delete: &mvcc.Delete{KeyRange: mvcc.KeyRange{Key: key}}}
	return &mvcc.Request{Op: mvcc.Op{Txn: ifCreatedAt(key, revision, remove)}}
}

// acquire adds a key to a queue, and waits until it is the first. It returns the key, and a revision
// at which the key was the first.
func (a *API) acquire(c *call, name []byte, lease int64, value []byte) (_ *mvcc.KeyValue, revision int64, err error) {
	a.endWithServer(c)
	queue := queueKeys(name)
	if !c.client.MayRead(queue) {
		return nil, 0, access.ErrPermissionDenied
	}
	if lease == 0 {
		granted, err := a.write(c, &mvcc.Request{Grant: &mvcc.Grant{TTL: defaultLockTTL}})
		if err != nil {
			return nil, 0, err
		}
		lease = granted.Leases[0].ID
	}
	own, created, err := a.enqueue(c, &mvcc.Put{Key: fmt.Appendf(nil, "%s/%x", name, lease), Value: value, Lease: lease})
	if err != nil {
		return nil, 0, err
	}

	c.releaseTurn() // the call that ends the wait may need it
	revision, waited, err := a.awaitTurn(c, queue, own)
	if err == nil {
		return own, revision, nil
	}
	// A key from an earlier call stays unless it was seen to wait, because its client may own the lock.
	if created || waited {
		_, _ = a.writeDetached(c, deleteIfCreatedAt(own.Key, own.CreateRevision)) // or its lease removes the key
	}
	return nil, 0, err
}

// writeDetached commits a request even if ctx is done.
func (a *API) writeDetached(ctx context.Context, request *mvcc.Request) (*mvcc.Response, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), detachedTimeout)
	defer cancel()
	return a.store.Write(ctx, request)
}

// enqueue sets a key unless it already has the value, and returns its state. An existing key keeps
// its place in the queue. The write continues if the client gives up, because the key could not be
// removed again without its revision.
func (a *API) enqueue(c *call, put *mvcc.Put) (own *mvcc.KeyValue, created bool, err error) {
	key := mvcc.KeyRange{Key: put.Key}
	get := mvcc.Op{Range: &mvcc.Range{KeyRange: key}}
	request := &mvcc.Request{Op: mvcc.Op{Txn: &mvcc.Txn{
		Compare: []mvcc.Compare{{KeyRange: key, Target: mvcc.CompareValue, Value: put.Value}},
		Success: []mvcc.Op{get},
		Failure: []mvcc.Op{{Put: put}, get},
	}}}
	if err := a.admit(c, request); err != nil {
		return nil, false, err
	}
	response, err := a.writeDetached(c, request)
	if err != nil {
		return nil, false, err
	}
	results := response.Txn.Results
	own = results[len(results)-1].Range.KVs[0]
	return own, !response.Txn.Succeeded && own.Version == 1, nil
}

// awaitTurn returns a revision at which own is the first key of the queue. It watches only the key
// before own, so that an unlock wakes one waiter. waited reports whether there was such a key.
func (a *API) awaitTurn(ctx context.Context, queue mvcc.KeyRange, own *mvcc.KeyValue) (revision int64, waited bool, err error) {
	findPrevious := &mvcc.Op{Range: &mvcc.Range{
		KeyRange:          queue,
		MaxCreateRevision: own.CreateRevision - 1,
		SortTarget:        mvcc.ByCreateRevision,
		SortOrder:         mvcc.Descending,
		Limit:             1,
	}}
	for {
		view, err := a.store.Linearizable(ctx)
		if err != nil {
			return 0, waited, err
		}
		if current := view.Get(own.Key); current == nil || current.CreateRevision != own.CreateRevision {
			return 0, waited, errSessionExpired
		}
		previous, err := a.evaluate(ctx, view, findPrevious)
		if err != nil {
			return 0, waited, err
		}
		if len(previous.Range.KVs) == 0 {
			return view.Revision(), waited, nil
		}
		waited = true
		if err := a.awaitDeletion(ctx, view.Revision()+1, own.Key, previous.Range.KVs[0].Key); err != nil {
			return 0, waited, err
		}
	}
}

// awaitDeletion returns when one of the keys may have been deleted at the revision start or later.
func (a *API) awaitDeletion(ctx context.Context, start int64, keys ...[]byte) error {
	stream := a.hub.NewStream()
	defer stream.Close()
	for id, key := range keys {
		if err := stream.Add(int64(id), watch.Options{Range: mvcc.KeyRange{Key: key}, Start: start, NoPut: true}); err != nil {
			return err
		}
	}
	_, err := stream.Next(ctx)
	return err
}
