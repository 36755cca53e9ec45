package replica

import (
	"bytes"
	"fmt"
	"strings"

	"pingd/kv/engine/mvcc"
)

// etcdCommandName is the name of the command that engine.EtcdCommand returns.
const etcdCommandName = "PINGD.ETCD"

// etcdRequestOf returns the request in a command, or nil if the command is not a valid PINGD.ETCD.
func etcdRequestOf(args [][]byte) *mvcc.Request {
	if len(args) != 2 || !bytes.EqualFold(args[0], []byte(etcdCommandName)) {
		return nil
	}
	req, err := mvcc.DecodeRequest(args[1])
	if err != nil {
		return nil
	}
	return req
}

// summarizeEtcdRequest describes a request, beginning with one word for its kind. Like the summary
// of other commands, it shows keys and only the size of values.
func summarizeEtcdRequest(req *mvcc.Request) string {
	switch {
	case req.Compact != nil:
		return fmt.Sprint("COMPACT ", req.Compact.Revision)
	case req.Grant != nil:
		return fmt.Sprintf("GRANT lease %x for %d s", uint64(req.Grant.ID), req.Grant.TTL)
	case req.Revoke != nil:
		return fmt.Sprintf("REVOKE lease %x", uint64(req.Revoke.ID))
	case req.Renew != nil && len(req.Renew.IDs) == 1:
		return fmt.Sprintf("RENEW lease %x", uint64(req.Renew.IDs[0]))
	case req.Renew != nil:
		return fmt.Sprintf("RENEW %d leases", len(req.Renew.IDs))
	case req.Configure != nil:
		return "CONFIGURE"
	case req.Load != nil && req.Load.Clear:
		return fmt.Sprintf("LOAD %d keys and %d leases in place of all others", len(req.Load.KVs), len(req.Load.Leases))
	case req.Load != nil:
		return fmt.Sprintf("LOAD %d keys and %d leases", len(req.Load.KVs), len(req.Load.Leases))
	case req.Txn != nil:
		return fmt.Sprintf("TXN if %d comparisons then [%s] else [%s]", len(req.Txn.Compare), summarizeEtcdOps(req.Txn.Success), summarizeEtcdOps(req.Txn.Failure))
	}
	return summarizeEtcdOps([]mvcc.Op{req.Op})
}

// summarizeEtcdOps describes the first operations of a list, without the contents of nested
// transactions.
func summarizeEtcdOps(ops []mvcc.Op) string {
	var texts []string
	for _, op := range ops[:min(len(ops), maxShownCommands)] {
		switch {
		case op.Put != nil:
			texts = append(texts, fmt.Sprintf("PUT %s <%d B>", quoteBounded(op.Put.Key, maxShownKey), len(op.Put.Value)))
		case op.Delete != nil:
			texts = append(texts, "DELETE "+summarizeKeyRange(op.Delete.KeyRange))
		case op.Range != nil:
			texts = append(texts, "RANGE "+summarizeKeyRange(op.Range.KeyRange))
		case op.Txn != nil:
			texts = append(texts, "TXN")
		}
	}
	if more := len(ops) - maxShownCommands; more > 0 {
		texts = append(texts, fmt.Sprintf("%d more", more))
	}
	return strings.Join(texts, ", ")
}

func summarizeKeyRange(r mvcc.KeyRange) string {
	key := quoteBounded(r.Key, maxShownKey)
	switch {
	case len(r.End) == 0:
		return key
	case bytes.Equal(r.End, []byte{0}):
		return "from " + key
	}
	return "from " + key + " to " + quoteBounded(r.End, maxShownKey)
}
