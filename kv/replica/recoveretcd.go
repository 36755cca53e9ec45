package replica

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/hashicorp/raft"

	"pingd/kv/engine"
	"pingd/kv/engine/mvcc"
	"pingd/kv/replica/fsm"
)

// The recovered data may lack etcd revisions that clients have seen: those of dropped commands, and
// those of entries that only other nodes have. If the new cluster used these numbers for other
// changes, a watch would resume after them, and its client would keep a wrong cache for good. So a
// Recovery raises the revision and compacts the history, which tells watchers to read the keys again.

// recoveryRevisionGap is by how much a Recovery raises the revision. How many revisions were lost is
// unknown, so the gap is far more than a node can lag behind.
const recoveryRevisionGap = 1_000_000_000

// hasEtcdCommand reports whether an entry, which may be nil, writes to the etcd keyspace.
func hasEtcdCommand(e *fsm.Entry) bool {
	return e != nil && slices.ContainsFunc(e.Groups, func(g fsm.Group) bool {
		return slices.ContainsFunc(g.Cmds, func(c engine.Command) bool { return etcdRequestOf(c.Args) != nil })
	})
}

// skipEtcdRevisions raises the revision of the replayed data. It applies an entry rather than a bare
// command, so that the snapshot gets the log format version that its data needs.
func skipEtcdRevisions(state *fsm.FSM, data *engine.Engine) error {
	want := data.Etcd().Revision() + recoveryRevisionGap
	cmd := engine.EtcdCommand(&mvcc.Request{Load: &mvcc.Load{Revision: want}})
	entry := fsm.AppendBatch(nil, engine.Stamp{UnixMilli: data.Now(), Level: fsm.EtcdLevel}, 1 /* groups */)
	// The incarnation differs from that of any earlier Recovery, so the group is not a duplicate.
	entry = fsm.AppendGroup(entry, fsm.Origin{Node: "pingd recover", Incarnation: uint64(want), Number: 1}, 1 /* commands */)
	index, _ := state.Applied()
	state.Apply(&raft.Log{Index: index, Type: raft.LogCommand, Data: fsm.AppendCommand(entry, &cmd)})
	if got := data.Etcd().Revision(); got < want {
		return fmt.Errorf("raise the revision of the etcd keyspace: it is %d, want %d", got, want)
	}
	return nil
}

// etcdFailure returns why a PINGD.ETCD command with this reply had no effect or another effect than
// its client probably wanted, or "". Skipping a write renumbers all later revisions, so
// transactions that compare revisions are the likely victims.
func etcdFailure(reply []byte) string {
	_, payload, _ := bytes.Cut(reply, []byte("\r\n"))
	switch resp, err := mvcc.DecodeResponse(bytes.TrimSuffix(payload, []byte("\r\n"))); {
	case err != nil:
		return "error: " + err.Error()
	case resp.Txn != nil && !resp.Txn.Succeeded:
		return "a comparison does not hold"
	}
	return ""
}
