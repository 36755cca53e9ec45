package v2api

import (
	"bufio"
	"encoding/json"
	"net/http"
	"time"

	"pingd/kv/engine/mvcc"
)

// writeTimeout is how long a client may take to accept one part of a response.
const writeTimeout = 30 * time.Second

// event is the body of a successful response.
type event struct {
	Action   string `json:"action"`
	Node     *node  `json:"node,omitempty"`
	PrevNode *node  `json:"prevNode,omitempty"`
}

// node describes a file or a directory. writeListing adds the field "nodes".
type node struct {
	Key           string    `json:"key,omitempty"`
	Value         *string   `json:"value,omitempty"`
	Dir           bool      `json:"dir,omitempty"`
	Expiration    time.Time `json:"expiration,omitzero"`
	TTL           int64     `json:"ttl,omitempty"`
	ModifiedIndex int64     `json:"modifiedIndex,omitempty"`
	CreatedIndex  int64     `json:"createdIndex,omitempty"`
}

// setDeadline sets the expiration and the remaining seconds, rounded up. Both arguments are in unix
// milliseconds.
func (n *node) setDeadline(deadline, now int64) {
	n.Expiration = time.UnixMilli(deadline).UTC()
	n.TTL = max((deadline-now+999)/1000, 0)
}

// actionOf returns the protocol's name for a change.
func actionOf(cause mvcc.Cause, deleted bool) string {
	switch {
	case deleted && cause == mvcc.Expired:
		return "expire"
	case deleted && cause == mvcc.Swapped:
		return "compareAndDelete"
	case deleted:
		return "delete"
	case cause == mvcc.Created:
		return "create"
	case cause == mvcc.Updated:
		return "update"
	case cause == mvcc.Swapped:
		return "compareAndSwap"
	default:
		return "set"
	}
}

// describe returns the node for an entry. The entry may be from another revision than the tree; it
// has no TTL if the tree lacks its lease.
func (t tree) describe(e entry, now int64) *node {
	n := &node{Key: e.path, Dir: e.dir, ModifiedIndex: e.impliedAt, CreatedIndex: e.impliedAt}
	if e.path == root {
		n.Key = ""
	}
	if e.kv == nil {
		return n
	}
	n.CreatedIndex = e.kv.CreateRevision
	n.ModifiedIndex = n.CreatedIndex // in etcd, a new TTL does not modify a directory
	leaseID := e.kv.Lease
	if !e.dir {
		n.ModifiedIndex = e.kv.ModRevision
		n.Value = new(string(e.kv.Value))
	} else if string(e.kv.Value) == HasTimer {
		if timer := t.Get([]byte(TimerPrefix + e.path)); timer != nil {
			leaseID = timer.Lease
		}
	}
	if lease, ok := t.Lease(leaseID); ok {
		n.setDeadline(lease.Deadline, now)
	}
	return n
}

// listing writes the response to a GET. It encodes one node at a time from an immutable view, so its
// memory does not depend on the size of the tree.
type listing struct {
	tree      tree
	now       int64
	recursive bool
	out       *bufio.Writer // remembers the first error
}

func writeListing(w http.ResponseWriter, t tree, e entry, recursive bool, now int64) {
	l := listing{tree: t, now: now, recursive: recursive, out: bufio.NewWriter(deadlineWriter{w})}
	l.out.WriteString(`{"action":"get","node":`)
	if l.writeNode(e, true) == nil {
		l.out.WriteString("}\n")
		l.out.Flush()
	}
}

func (l *listing) writeNode(e entry, withChildren bool) error {
	object, err := json.Marshal(l.tree.describe(e, l.now))
	if err != nil {
		return err
	}
	l.out.Write(object[:len(object)-1]) // without the closing brace
	separator, end := `,"nodes":[`, "}"
	if e.dir && withChildren {
		for child := range l.tree.children(e.path) {
			l.out.WriteString(separator)
			separator, end = ",", "]}"
			if err := l.writeNode(child, l.recursive); err != nil {
				return err
			}
		}
	}
	_, err = l.out.WriteString(end)
	return err
}

// deadlineWriter fails a write that the client does not accept within writeTimeout. No deadline
// remains between writes, because a wait may be silent for any length of time.
type deadlineWriter struct{ w http.ResponseWriter }

func (d deadlineWriter) Write(p []byte) (n int, err error) {
	err = d.withDeadline(func(*http.ResponseController) error {
		n, err = d.w.Write(p)
		return err
	})
	return n, err
}

func (d deadlineWriter) flush() error { return d.withDeadline((*http.ResponseController).Flush) }

func (d deadlineWriter) withDeadline(write func(*http.ResponseController) error) error {
	controller := http.NewResponseController(d.w)
	_ = controller.SetWriteDeadline(time.Now().Add(writeTimeout)) // not every ResponseWriter has deadlines
	if err := write(controller); err != nil {
		return err
	}
	_ = controller.SetWriteDeadline(time.Time{})
	return nil
}
