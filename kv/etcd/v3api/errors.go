package v3api

import (
	"context"
	"errors"
	"net"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"pingd/kv/engine/mvcc"
	"pingd/kv/etcd/access"
	"pingd/kv/etcd/store"
	"pingd/kv/etcd/watch"
)

var errPanic = status.Error(codes.Internal, "pingd: internal error; see the log of the node")

// etcdErrors lists the errors that have an equivalent in etcd. Clients recognize etcd's errors by
// their exact text, so no cause can be added.
var etcdErrors = []struct{ ours, etcds error }{
	{mvcc.ErrEmptyKey, rpctypes.ErrGRPCEmptyKey},
	{mvcc.ErrKeyNotFound, rpctypes.ErrGRPCKeyNotFound},
	{mvcc.ErrValueProvided, rpctypes.ErrGRPCValueProvided},
	{mvcc.ErrLeaseProvided, rpctypes.ErrGRPCLeaseProvided},
	{mvcc.ErrTooManyOps, rpctypes.ErrGRPCTooManyOps},
	{mvcc.ErrDuplicateKey, rpctypes.ErrGRPCDuplicateKey},
	{mvcc.ErrInvalidSort, rpctypes.ErrGRPCInvalidSortOption},
	{mvcc.ErrCompacted, rpctypes.ErrGRPCCompacted},
	{mvcc.ErrFutureRevision, rpctypes.ErrGRPCFutureRev},
	{mvcc.ErrNoSpace, rpctypes.ErrGRPCNoSpace},
	{mvcc.ErrLeaseNotFound, rpctypes.ErrGRPCLeaseNotFound},
	{mvcc.ErrLeaseExists, rpctypes.ErrGRPCLeaseExist},
	{mvcc.ErrLeaseTTLTooLarge, rpctypes.ErrGRPCLeaseTTLTooLarge},
	{mvcc.ErrRequestTooLarge, rpctypes.ErrGRPCRequestTooLarge},
	{store.ErrUncertain, rpctypes.ErrGRPCTimeout},
	{store.ErrNoLeader, rpctypes.ErrGRPCNoLeader},
	{store.ErrOverloaded, rpctypes.ErrGRPCRequestTooManyRequests},
	{store.ErrStopped, rpctypes.ErrGRPCStopped},
	{store.ErrUnknownMember, rpctypes.ErrGRPCBadLeaderTransferee},
	{access.ErrNotEnabled, rpctypes.ErrGRPCAuthNotEnabled},
	{access.ErrNoCredentials, rpctypes.ErrGRPCUserEmpty},
	{access.ErrWrongPassword, rpctypes.ErrGRPCAuthFailed},
	{access.ErrInvalidToken, rpctypes.ErrGRPCInvalidAuthToken},
	{access.ErrPermissionDenied, rpctypes.ErrGRPCPermissionDenied},
}

// ownErrors lists the status codes of the other errors, which keep their text.
var ownErrors = []struct {
	err  error
	code codes.Code
}{
	{mvcc.ErrInvalid, codes.InvalidArgument},
	{mvcc.ErrTooMuchWork, codes.ResourceExhausted},
	{mvcc.ErrTooManyLeaseKeys, codes.ResourceExhausted},
	{watch.ErrTooManyWatches, codes.ResourceExhausted},
	{store.ErrNotUpgraded, codes.FailedPrecondition},
	{store.ErrDiverged, codes.Unavailable}, // clients try another node
	{net.ErrClosed, codes.Canceled},
}

// toStatus returns the error that a client gets for err.
func (a *API) toStatus(err error) error {
	if errors.Is(err, mvcc.ErrNoSpace) && a.logLimit.Allow() {
		a.log.Warn("refused a write of etcd's API", "err", err) // the client cannot be told the cause
	}
	for _, e := range etcdErrors {
		if errors.Is(err, e.ours) {
			return e.etcds
		}
	}
	for _, e := range ownErrors {
		if errors.Is(err, e.err) {
			return status.Error(e.code, "pingd: "+err.Error())
		}
	}
	if errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		return status.FromContextError(err).Err()
	}
	return status.Convert(err).Err()
}
