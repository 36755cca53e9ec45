//go:build e2e

package etcd

import (
	"cmp"
	"fmt"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/protobuf/proto"
)

// difference is something in which two servers may differ. One of its functions is set.
type difference struct {
	// erase removes the difference from a response of either server.
	erase func(request proto.Message, response object)
	// avoid reports whether a request must not be sent, because the results have too little in common.
	avoid func(request proto.Message, state *generator) bool
}

// differencesBetweenRuns exist even between two instances of one program.
var differencesBetweenRuns = []difference{
	// Each cluster has its own IDs and terms. Only their presence is compared.
	{erase: func(_ proto.Message, response object) {
		eachObject(response, func(o object) {
			for _, name := range []string{"cluster_id", "member_id", "raft_term"} {
				if o[name] != nil {
					o[name] = "set"
				}
			}
		})
	}},
	// The remaining time of a lease depends on the clock. No test runs for five hours.
	{erase: func(_ proto.Message, response object) {
		granted, remaining := number(response, "grantedTTL"), number(response, "TTL")
		if granted > 0 && remaining <= granted && remaining > granted-5*3600 {
			response["TTL"] = "plausible"
		}
	}},
	// Leases, and the keys of a lease, are listed in no particular order.
	{erase: func(_ proto.Message, response object) {
		for _, name := range []string{"leases", "keys"} {
			list, _ := response[name].([]any)
			slices.SortFunc(list, func(a, b any) int { return cmp.Compare(fmt.Sprint(a), fmt.Sprint(b)) })
		}
	}},
}

// changesSinceDebianEtcd are the differences between etcd 3.4.23 and 3.7.4. pingd follows 3.7.4.
var changesSinceDebianEtcd = []difference{
	// 3.4 does not validate sort options.
	{avoid: func(request proto.Message, _ *generator) bool {
		return slices.ContainsFunc(operationsIn[*pb.RangeRequest](request), func(r *pb.RangeRequest) bool {
			return pb.RangeRequest_SortOrder_name[int32(r.SortOrder)] == "" || pb.RangeRequest_SortTarget_name[int32(r.SortTarget)] == ""
		})
	}},
	// The gateway of 3.4 repeats the message of an error in the field "error".
	{erase: eraseRepeatedError},
	// The gateway of 3.4 reports a failed precondition with the status 412 instead of 400.
	{erase: func(_ proto.Message, response object) {
		if response["http_status"] == "412 Precondition Failed" {
			response["http_status"] = "400 Bad Request"
		}
	}},
	// 3.4 accepts a watch from a negative revision.
	{avoid: func(request proto.Message, _ *generator) bool {
		watch, _ := request.(*pb.WatchRequest)
		return watch.GetCreateRequest().GetStartRevision() < 0
	}},
	// 3.4 loses the deletions of the revision at which it has compacted.
	{avoid: func(request proto.Message, state *generator) bool {
		watch, _ := request.(*pb.WatchRequest)
		return state.compacted > 0 && watch.GetCreateRequest().GetStartRevision() == state.compacted
	}},
	// 3.4 reports the leases of keys in spite of keys_only.
	{erase: func(request proto.Message, response object) {
		if slices.ContainsFunc(operationsIn[*pb.RangeRequest](request), (*pb.RangeRequest).GetKeysOnly) {
			eachObject(response, func(o object) { delete(o, "lease") })
		}
	}},
	// If a request has several faults, 3.4 reports another one first.
	{erase: func(request proto.Message, response object) {
		faults := []any{rpctypes.ErrKeyNotFound.Error(), rpctypes.ErrLeaseNotFound.Error(), rpctypes.ErrCompacted.Error(), rpctypes.ErrFutureRev.Error()}
		if countPossibleFaults(request) > 1 && !hasEmptyOperation(request) && slices.Contains(faults, response["message"]) {
			clear(response)
			response["message"] = "one of several faults"
		}
	}},
}

// pingdDifferences are the deliberate differences between pingd and etcd 3.7.4.
var pingdDifferences = []difference{
	// The response that ends a compacted watch has a revision in its header. etcd sends 0.
	{erase: func(_ proto.Message, response object) {
		eachObject(response, func(o object) {
			if header, ok := o["header"].(object); ok && o["compact_revision"] != nil {
				delete(header, "revision")
			}
		})
	}},
	// pingd keeps the field "error" of 3.4, which clients such as Patroni read.
	{erase: eraseRepeatedError},
	// If a transaction has an empty operation and another invalid part, pingd always reports the
	// empty operation. The code is the same.
	{erase: func(request proto.Message, response object) {
		if hasEmptyOperation(request) && response["message"] != nil {
			response["message"] = "invalid"
		}
	}},
}

func eraseRepeatedError(_ proto.Message, response object) {
	if response["error"] == response["message"] {
		delete(response, "error")
	}
}

func hasEmptyOperation(request proto.Message) bool {
	txn, _ := request.(*pb.TxnRequest)
	return slices.ContainsFunc(slices.Concat(txn.GetSuccess(), txn.GetFailure()), func(op *pb.RequestOp) bool {
		return op.Request == nil || hasEmptyOperation(op.GetRequestTxn())
	})
}

// operationsIn returns the operations of type T within a request, including all branches of transactions.
func operationsIn[T proto.Message](request proto.Message) (found []T) {
	if !request.ProtoReflect().IsValid() {
		return nil
	}
	if operation, ok := request.(T); ok {
		return []T{operation}
	}
	txn, _ := request.(*pb.TxnRequest)
	for _, op := range slices.Concat(txn.GetSuccess(), txn.GetFailure()) {
		for _, nested := range []proto.Message{op.GetRequestRange(), op.GetRequestPut(), op.GetRequestDeleteRange(), op.GetRequestTxn()} {
			found = append(found, operationsIn[T](nested)...)
		}
	}
	return found
}

// countPossibleFaults counts the fields of a request that refer to a key, lease or revision that may not exist.
func countPossibleFaults(request proto.Message) (count int) {
	for _, put := range operationsIn[*pb.PutRequest](request) {
		if put.Lease != 0 {
			count++
		}
		if put.IgnoreValue || put.IgnoreLease {
			count++
		}
	}
	for _, r := range operationsIn[*pb.RangeRequest](request) {
		if r.Revision != 0 {
			count++
		}
	}
	return count
}
