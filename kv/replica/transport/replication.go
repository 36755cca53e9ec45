package transport

import (
	"bufio"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// replicationBuffer is the size of the buffer at each end of a Replication connection. Larger entries
// bypass it.
const replicationBuffer = 64 << 10

// replication is the leader's end of a Replication connection. It implements raft.AppendPipeline.
//
// At most two requests are unanswered. So a follower that is behind gets many entries in one request, and
// syncs them together.
type replication struct {
	conn     net.Conn
	out      *bufio.Writer
	timeout  time.Duration // for sending a request, and for its answer
	sent     chan *appendFuture
	answered chan raft.AppendFuture
	once     sync.Once
	done     chan struct{} // closed by Close
}

func newReplication(c net.Conn, timeout time.Duration) *replication {
	return &replication{
		conn: c, out: bufio.NewWriterSize(c, replicationBuffer), timeout: timeout,
		sent: make(chan *appendFuture), answered: make(chan raft.AppendFuture), done: make(chan struct{}),
	}
}

// AppendEntries sends a request, and waits until the answer to the one before has been consumed.
func (r *replication) AppendEntries(req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	f := &appendFuture{start: time.Now(), req: req, resp: resp}
	f.pending.Add(1)
	_ = r.conn.SetWriteDeadline(f.start.Add(r.timeout)) // fails only if the write does
	if err := writeAppendRequest(r.out, req); err != nil {
		_ = r.Close()
		return nil, err
	}
	select {
	case r.sent <- f:
		return f, nil
	case <-r.done:
		return nil, raft.ErrPipelineShutdown
	}
}

// readAnswers reads the answer to each request, until Close or an error.
func (r *replication) readAnswers() {
	defer r.Close() //nolint:errcheck // always nil
	var buf encodedResponse
	for err := error(nil); err == nil; {
		var f *appendFuture
		select {
		case f = <-r.sent:
		case <-r.done:
			return
		}
		_ = r.conn.SetReadDeadline(time.Now().Add(r.timeout)) // fails only if the read does
		err = buf.read(r.conn, f.resp)
		f.err = err
		f.pending.Done()
		select {
		case r.answered <- f:
		case <-r.done:
			return
		}
	}
}

// Consumer returns the channel of the answers, in order. None follows one with an error.
func (r *replication) Consumer() <-chan raft.AppendFuture { return r.answered }

// Close closes the connection.
func (r *replication) Close() error {
	r.once.Do(func() {
		close(r.done)
		_ = r.conn.Close()
	})
	return nil
}

// appendFuture implements raft.AppendFuture.
type appendFuture struct {
	start   time.Time
	req     *raft.AppendEntriesRequest
	resp    *raft.AppendEntriesResponse
	pending sync.WaitGroup // until resp or err is set
	err     error
}

func (f *appendFuture) Start() time.Time                      { return f.start }
func (f *appendFuture) Request() *raft.AppendEntriesRequest   { return f.req }
func (f *appendFuture) Response() *raft.AppendEntriesResponse { return f.resp }

func (f *appendFuture) Error() error {
	f.pending.Wait()
	return f.err
}

// serveReplication is the follower's end of a Replication connection. It returns after any error: the leader
// then sends its request again through the library, which also carries the text of an error.
func (s *raftStream) serveReplication(c net.Conn) {
	in := bufio.NewReaderSize(c, replicationBuffer)
	results := make(chan raft.RPCResponse, 1)
	var buf encodedResponse
	for {
		req, err := readAppendRequest(in)
		if err != nil {
			return
		}
		s.receiver.deliver(raft.RPC{Command: req, RespChan: results})
		select {
		case result := <-results:
			resp, ok := result.Response.(*raft.AppendEntriesResponse)
			if !ok || result.Error != nil || buf.write(c, resp) != nil {
				return
			}
		case <-s.done:
			return
		}
	}
}
