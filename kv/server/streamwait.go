package server

import (
	"bytes"
	"container/list"
	"context"
	"errors"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"pingd/kv/engine"
	"pingd/kv/replica"
	"pingd/kv/resp"
	"pingd/kv/spec"
)

// streamReaders are the clients of this node that wait in XREAD or XREADGROUP. An event of a stream
// wakes all that read it without a group, and of each group the one that has waited longest: it
// takes all new entries, and wakes the next when it leaves. It is safe for concurrent use.
type streamReaders struct {
	count atomic.Int64

	mu   sync.Mutex
	keys map[streamKey]map[string]*list.List // of *streamReader; by group, "" for none
}

type streamKey struct {
	db  uint8
	key string
}

// streamReader is a client that waits.
type streamReader struct {
	keys  []streamKey
	group string
	wake  chan struct{} // of capacity 1
	at    []*list.Element
	timer *time.Timer // of CLAIM
}

// lookAfter wakes the client after a while, when entries may be idle for long enough.
func (r *streamReader) lookAfter(d time.Duration) {
	if r.timer == nil {
		r.timer = time.AfterFunc(d, r.signal)
	} else {
		r.timer.Reset(d)
	}
}

func (r *streamReader) signal() {
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

// add puts a client behind those that wait for the same.
func (rs *streamReaders) add(db uint8, b *engine.WaitingRead) *streamReader {
	r := &streamReader{group: string(b.Group), wake: make(chan struct{}, 1)}
	rs.count.Add(1)
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if rs.keys == nil {
		rs.keys = map[streamKey]map[string]*list.List{}
	}
	for _, key := range b.Keys {
		k := streamKey{db, string(key)}
		if rs.keys[k] == nil {
			rs.keys[k] = map[string]*list.List{}
		}
		queue := rs.keys[k][r.group]
		if queue == nil {
			queue = list.New()
			rs.keys[k][r.group] = queue
		}
		r.keys, r.at = append(r.keys, k), append(r.at, queue.PushBack(r))
	}
	return r
}

// remove ends the wait of a client, and wakes the next of its group: it may have left entries.
func (rs *streamReaders) remove(r *streamReader) {
	rs.count.Add(-1)
	if r.timer != nil {
		r.timer.Stop()
	}
	rs.mu.Lock()
	defer rs.mu.Unlock()
	for i, k := range r.keys {
		queue := rs.keys[k][r.group]
		queue.Remove(r.at[i])
		if next := queue.Front(); next != nil {
			next.Value.(*streamReader).signal()
			continue
		}
		if delete(rs.keys[k], r.group); len(rs.keys[k]) == 0 {
			delete(rs.keys, k)
		}
	}
}

// changed wakes clients after the events of a log entry, on the goroutine that applies it.
func (rs *streamReaders) changed(events []engine.Event) {
	if rs.count.Load() == 0 {
		return
	}
	rs.mu.Lock()
	defer rs.mu.Unlock()
	for i := range events {
		e := &events[i]
		if e.Key == nil {
			rs.wakeAll()
			return
		}
		// Whatever else happens to the key may have removed the stream or the group.
		rs.signal(streamKey{e.DB, string(e.Key)}, e.Name != "xadd")
	}
}

// signal wakes the clients that wait for a key; with all set, those behind the first of a group too.
// rs is locked.
func (rs *streamReaders) signal(k streamKey, all bool) {
	for group, queue := range rs.keys[k] {
		for el := queue.Front(); el != nil; el = el.Next() {
			if el.Value.(*streamReader).signal(); group != "" && !all {
				break
			}
		}
	}
}

// restored wakes clients after a snapshot has replaced all data.
func (rs *streamReaders) restored() {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	rs.wakeAll()
}

func (rs *streamReaders) wakeAll() {
	for k := range rs.keys {
		rs.signal(k, true)
	}
}

// awaitStream runs XREAD or XREADGROUP with BLOCK.
func (c *conn) awaitStream(cmd *command, args [][]byte, b *engine.WaitingRead) {
	c.flush()
	start := time.Now()
	c.awaitPause(true)
	reply, waited := c.readStreams(args, b, start)
	c.endBlocking(cmd, args, reply, start, waited)
}

// readStreams returns the reply, nil if the connection has ended.
func (c *conn) readStreams(args [][]byte, b *engine.WaitingRead, start time.Time) (reply []byte, waited time.Duration) {
	r := c.srv.streams.add(c.DB, b) // before the first look, or what comes after it may be missed
	defer c.srv.streams.remove(r)
	args, err := c.fromNowOn(args, b)
	if err != nil {
		return resp.AppendError(nil, errorText(err)), 0
	}
	if reply, err = c.readOnce(args); err != nil {
		return resp.AppendError(nil, errorText(err)), 0
	}
	if !resp.IsNull(reply) {
		return reply, 0
	}
	if c.write() != nil { // earlier replies must not wait too
		c.quit = true
		return nil, 0
	}
	c.tracker.End()
	if b.Limit > 0 {
		b.Limit = max(b.Limit-time.Since(start), 1)
	}
	began := time.Now()
	ctx, end := c.await(b.Limit)
	if b.Claims {
		r.signal() // finds out when there will be something
	}
	for reply = nil; reply == nil && ctx.Err() == nil; {
		select {
		case <-ctx.Done():
		case <-r.wake:
			reply = c.readAgain(ctx, r, b, args)
		}
	}
	cause := context.Cause(ctx)
	end()
	waited = time.Since(began)
	switch {
	case reply != nil:
	case cause == errClosing || c.ctx.Err() != nil:
		c.quit = true
	case cause == errUnblocked:
		reply = resp.AppendError(nil, errUnblocked.Error())
	default:
		null := resp.Writer{Proto: c.Proto}
		null.NullArray()
		reply = null.Out
	}
	return reply, waited
}

// readAgain runs the command after its client was woken. The reply is nil if it has to wait on.
func (c *conn) readAgain(ctx context.Context, r *streamReader, b *engine.WaitingRead, args [][]byte) []byte {
	if b.Group != nil {
		reply, next := c.newEntries(b)
		if b.Claims {
			r.lookAfter(next)
		}
		if reply == nil || reply[0] == '-' {
			return reply
		}
		c.srv.pause.wait(ctx, true)
	}
	reply, err := c.readOnce(args)
	switch {
	case errors.Is(err, replica.ErrNoLeader), errors.Is(err, replica.ErrOverload): // nothing has happened
		time.AfterFunc(retryWait, r.signal)
		return nil
	case err != nil:
		return resp.AppendError(nil, errorText(err))
	case bytes.HasPrefix(reply, []byte("-NOPERM ")): // the user's rules have changed during the wait
	case resp.IsNull(reply), b.Group == nil && reply[0] == '-': // another type has replaced the stream
		return nil
	}
	return reply
}

// readOnce runs the command, which does not wait in the store.
func (c *conn) readOnce(args [][]byte) ([]byte, error) {
	var out engine.Replies
	cmd := engine.Command{DB: c.DB, Proto: c.Proto, Args: args, Client: c.tracker.NoLoop(), Rights: c.commandRights(spec.Find(args), args)}
	err := c.srv.cfg.Store.Do(c.ctx, []engine.Command{cmd}, &out)
	return out.Buf, err
}

var streamCommand = []byte("PINGD.STREAM")

// fromNowOn returns the arguments with the present last IDs in place of each $.
func (c *conn) fromNowOn(args [][]byte, b *engine.WaitingRead) ([][]byte, error) {
	var reads []engine.Command
	var at []int
	for i, id := range b.IDs {
		if string(id) == "$" && b.Group == nil {
			reads = append(reads, engine.Command{DB: c.DB, Proto: resp.RESP2, Args: [][]byte{streamCommand, b.Keys[i]}})
			at = append(at, len(args)-len(b.IDs)+i)
		}
	}
	if len(reads) == 0 {
		return args, nil
	}
	var out engine.Replies
	if err := c.srv.cfg.Store.Do(c.ctx, reads, &out); err != nil {
		return nil, err
	}
	args = slices.Clone(args)
	for i := range reads {
		if id, ok := resp.ParseBulkReply(out.At(i)); ok { // else the command itself has the error
			args[at[i]] = slices.Clone(id)
		}
	}
	return args, nil
}

// newEntries looks at this node's data whether a group has new entries, so that not every client that
// waits makes an entry of the log. It returns an integer if there are some, the error that ends the
// wait, or nil. With CLAIM there may be some after the time next.
func (c *conn) newEntries(b *engine.WaitingRead) (reply []byte, next time.Duration) {
	reads := make([]engine.Command, len(b.Keys))
	for i, key := range b.Keys {
		reads[i] = engine.Command{DB: c.DB, Proto: resp.RESP2, Args: [][]byte{streamCommand, key, b.Group}}
		if b.Claims {
			reads[i].Args = append(reads[i].Args, strconv.AppendInt(nil, b.Idle.Milliseconds(), 10))
		}
	}
	next = max(b.Idle, retryWait) // what is delivered from now on
	var out engine.Replies
	c.srv.cfg.Store.Engine().Read(time.Now().UnixMilli(), reads, &out)
	for i := range reads {
		switch n, ok := resp.ParseIntReply(out.At(i)); {
		case !ok || n > 0:
			return out.At(i), next
		case n < 0:
			next = min(next, time.Duration(-n)*time.Millisecond)
		}
	}
	return nil, next
}
