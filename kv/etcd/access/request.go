package access

import (
	"slices"

	"pingd/kv/engine/mvcc"
)

// maxKeysCheckedByPut is how many keys of a lease a put looks at. The check only keeps a client from
// adding keys to the lease of another user, and checking all keys would make filling a lease quadratic.
const maxKeysCheckedByPut = 128

// Check returns ErrPermissionDenied unless the client may run all of req (req.Range is allowed too).
// As in etcd, both branches of a transaction count. view is used for the keys that are attached to
// leases, and should be linearizable if NeedsView returns true.
func (c Client) Check(req *mvcc.Request, view *mvcc.View) error {
	var permitted bool
	switch {
	case req.Op != mvcc.Op{}:
		permitted = !c.Restricted() || c.permitsOp(&req.Op, view)
	case req.Compact != nil:
		// Compaction removes the history of every key. It is not administration, because
		// kube-apiserver compacts regularly.
		permitted = c.MayWrite(allKeys)
	case req.Grant != nil:
		permitted = c.permitsCommand(putPermission.onKey[0])
	case req.Revoke != nil:
		permitted = c.permitsCommand(deletePermission.onKey[0]) && c.permitsLease(&deletePermission, view, req.Revoke.ID, 0 /* all keys */)
	case req.Renew != nil:
		permitted = c.permitsCommand(putPermission.onKey[0]) &&
			!slices.ContainsFunc(req.Renew.IDs, func(id int64) bool { return !c.permitsLease(&putPermission, view, id, 0 /* all keys */) })
	case *req == mvcc.Request{}:
		permitted = c.Valid() // the keyspace refuses the request
	default:
		permitted = c.role == operator // settings, and loading the data of another cluster
	}
	if !permitted {
		return ErrPermissionDenied
	}
	return nil
}

// NeedsView reports whether the client's permission to revoke or renew a lease depends on the keys
// of the lease. A view that is out of date could lack the keys of another user.
func (c Client) NeedsView(req *mvcc.Request) bool {
	return (req.Revoke != nil && !c.hasPermission(&deletePermission, allKeys)) ||
		(req.Renew != nil && !c.hasPermission(&putPermission, allKeys))
}

// permitsOp reports whether the client may run an operation, including all operations within it.
func (c Client) permitsOp(op *mvcc.Op, view *mvcc.View) bool {
	switch {
	case op.Range != nil:
		return c.MayRead(op.Range.KeyRange)
	case op.Put != nil:
		key := mvcc.KeyRange{Key: op.Put.Key}
		if op.Put.Sequential {
			key = mvcc.Prefix(op.Put.Key) // the rest of the key is not known yet
		}
		return c.permits(&putPermission, key) && (!op.Put.PrevKV || c.MayRead(key)) &&
			(op.Put.Lease == 0 || c.permitsLease(&putPermission, view, op.Put.Lease, maxKeysCheckedByPut))
	case op.Delete != nil:
		return c.permits(&deletePermission, op.Delete.KeyRange) && (!op.Delete.PrevKV || c.MayRead(op.Delete.KeyRange))
	case op.Txn != nil:
		refused := func(op mvcc.Op) bool { return !c.permitsOp(&op, view) }
		return c.Valid() && !slices.ContainsFunc(op.Txn.Compare, func(cmp mvcc.Compare) bool { return !c.MayRead(cmp.KeyRange) }) &&
			!slices.ContainsFunc(op.Txn.Success, refused) && !slices.ContainsFunc(op.Txn.Failure, refused)
	}
	return true // the keyspace refuses an empty operation
}

// permitsLease reports whether the client has a permission for the keys of a lease. If limit is
// positive, it looks at no more keys than that.
func (c Client) permitsLease(p *permission, view *mvcc.View, id int64, limit int) bool {
	if c.hasPermission(p, allKeys) {
		return true
	}
	checked := 0
	for key := range view.LeaseKeys(id) {
		if !c.permits(p, mvcc.KeyRange{Key: key}) {
			return false
		}
		checked++
		if checked == limit {
			break
		}
	}
	return true
}
