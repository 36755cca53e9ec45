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

// replicationConn is the leader's end of a Replication connection. It implements
// raft.AppendPipeline.
//
// At most two requests are in flight. A follower that lags therefore gets many entries in one
// request, and syncs them together.
type replicationConn struct {
	conn      net.Conn
	out       *bufio.Writer
	timeout   time.Duration          // timeout for sending a request, and for its response
	sent      chan *appendFuture     // passes each request to readResponses
	completed chan raft.AppendFuture // passes each response to Raft
	once      sync.Once
	done      chan struct{} // closed by Close
}

func newReplicationConn(c net.Conn, timeout time.Duration) *replicationConn {
	return &replicationConn{
		conn: c, out: bufio.NewWriterSize(c, replicationBuffer), timeout: timeout,
		sent: make(chan *appendFuture), completed: make(chan raft.AppendFuture), done: make(chan struct{}),
	}
}

// AppendEntries sends a request, and waits until the response to the previous request has been
// consumed.
func (r *replicationConn) AppendEntries(req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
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

// readResponses reads the response to each request, until Close or an error.
func (r *replicationConn) readResponses() {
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
		case r.completed <- f:
		case <-r.done:
			return
		}
	}
}

// Consumer returns the channel that delivers the responses in order. Nothing follows a response
// with an error.
func (r *replicationConn) Consumer() <-chan raft.AppendFuture { return r.completed }

// Close closes the connection.
func (r *replicationConn) Close() error {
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

// serveReplication is the follower's end of a Replication connection. It returns after any error.
// The leader then sends its request again through the library's own transport, which can also carry
// the text of an error.
func (s *raftStream) serveReplication(c net.Conn) {
	in := bufio.NewReaderSize(c, replicationBuffer)
	results := make(chan raft.RPCResponse, 1)
	var buf encodedResponse
	for {
		req, err := readAppendRequest(in)
		if err != nil || !s.commitBeforeStoring(req, results) {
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
