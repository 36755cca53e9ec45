package v3api

import (
	"context"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"pingd/kv/engine/mvcc"
	"pingd/kv/etcd/inflight"
)

const (
	// maxLightKeys is the number of keys that an operation may visit without taking a turn.
	maxLightKeys = 1000

	// maxBulkWrites is the number of writes with many keys in their result that may run at once.
	// Such a result exists before its size is known, so it cannot wait for a reservation.
	maxBulkWrites = 4

	// queueTimeout is how long a request waits for a turn or for the memory of its response. It is
	// long enough for the server to close the connections of clients that do not read.
	queueTimeout = 3 * inflight.StallTimeout
)

// turns limits how many expensive operations run at once. Its capacity is the limit. Without a
// limit, each of them would get as much CPU time as the goroutines that all other clients depend on.
type turns chan struct{}

func (t turns) take(ctx context.Context) error {
	timeout := time.NewTimer(queueTimeout)
	defer timeout.Stop()
	select {
	case t <- struct{}{}:
		return nil
	case <-timeout.C:
		return rpctypes.ErrGRPCRequestTooManyRequests
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (t turns) release() { <-t }

// probe finds out in bounded time whether an operation reads many keys or bytes.
type probe struct {
	view        *mvcc.View
	keys, bytes int64
}

// isHeavy reports whether any branch of op reads many keys or bytes of view.
func isHeavy(view *mvcc.View, op *mvcc.Op) bool {
	if op.Put != nil || (op.Range != nil && len(op.Range.End) == 0) {
		return false
	}
	p := probe{view: view}
	p.visitOp(op)
	return p.exceeded()
}

func (p *probe) exceeded() bool { return p.keys > maxLightKeys || p.bytes > inflight.MaxOrdinary }

func (p *probe) visitOp(op *mvcc.Op) {
	switch {
	case op.Range != nil:
		p.visitKeys(op.Range.KeyRange, op.Range.Revision)
	case op.Put != nil && op.Put.PrevKV:
		p.visitKeys(mvcc.KeyRange{Key: op.Put.Key}, 0)
	case op.Delete != nil && op.Delete.PrevKV:
		p.visitKeys(op.Delete.KeyRange, 0)
	case op.Txn != nil:
		for _, compare := range op.Txn.Compare {
			if len(compare.End) > 0 {
				p.visitKeys(compare.KeyRange, 0)
			}
		}
		for i := range op.Txn.Success {
			p.visitOp(&op.Txn.Success[i])
		}
		for i := range op.Txn.Failure {
			p.visitOp(&op.Txn.Failure[i])
		}
	}
}

func (p *probe) visitKeys(keys mvcc.KeyRange, revision int64) {
	revision = max(revision, 0)
	if p.exceeded() || checkRevision(p.view, revision) != nil {
		return
	}
	for kv := range p.view.Keys(keys, revision) {
		p.keys++
		p.bytes += keySize(kv, false)
		if p.exceeded() {
			return
		}
	}
}

// checkRevision returns an error unless view can be read at a revision. 0 is the current revision.
func checkRevision(view *mvcc.View, revision int64) error {
	switch {
	case revision > view.Revision():
		return mvcc.ErrFutureRevision
	case revision > 0 && revision < view.Compacted():
		return mvcc.ErrCompacted
	}
	return nil
}

// evaluate runs a read-only operation, in its turn if the operation is heavy.
func (a *API) evaluate(ctx context.Context, view *mvcc.View, op *mvcc.Op) (mvcc.Result, error) {
	if isHeavy(view, op) {
		if err := a.scans.take(ctx); err != nil {
			return mvcc.Result{}, err
		}
		defer a.scans.release()
	}
	return view.Read(op)
}

// read runs a read-only operation, and reserves the memory of its response.
func (a *API) read(c *call, view *mvcc.View, op *mvcc.Op) (mvcc.Result, error) {
	result, err := a.evaluate(c, view, op)
	if err != nil {
		return mvcc.Result{}, err
	}
	size := resultSize(op, &result)
	if size <= a.responses.MaxSize() {
		if reservation, ok := c.conn.Account.TryReserve(inflight.Ordinary, size); ok {
			c.response.Reservation = reservation
			return result, nil
		}
	}

	// The result has a pointer for each key, which is too much to keep in every waiting call. The
	// view is immutable, so reading it again gives a result of the same size.
	if err := a.reserve(c, size); err != nil {
		return mvcc.Result{}, err
	}
	return a.evaluate(c, view, op)
}

// reserve waits for the memory of the response to a read. It refuses a response that is too large.
func (a *API) reserve(c *call, size int64) (err error) {
	if limit := a.responses.MaxSize(); size > limit {
		return status.Errorf(codes.ResourceExhausted,
			"pingd: the response would take %d MiB, and the limit is %d MiB: read in pages with a limit, or use RangeStream",
			(size+1<<20-1)>>20, limit>>20)
	}
	ctx, cancel := context.WithTimeoutCause(c, queueTimeout, rpctypes.ErrGRPCRequestTooManyRequests)
	defer cancel()
	c.response.Reservation, err = c.conn.Account.Reserve(ctx, inflight.Ordinary, size)
	return err
}
