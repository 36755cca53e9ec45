package proposer

import (
	"sync"
	"time"

	"pingd/kv/engine"
	"pingd/kv/replica/fsm"
)

// proposal holds the encoded commands of one call to Write or Read, or of one Request.
type proposal struct {
	body    []byte // the encoded commands in a buffer from bodyPool; nil once they are in a frame
	numCmds int
	size    int   // length of body, kept after body has moved into a frame
	level   uint8 // log format version that the commands need
	created time.Time
	done    chan outcome // has capacity 1
	request *Request     // receives the outcome instead of done; may be reused once it is finished
}

// finish delivers the outcome. It must be called exactly once.
func (p *proposal) finish(o outcome) {
	if p.request != nil {
		p.request.finishProposal(o)
		return
	}
	p.done <- o
}

// outcome is the result of a proposal: either replies or an error.
type outcome struct {
	replies   *engine.Replies // the replies to the complete frame
	from      int             // index of the proposal's first reply
	postponed int             // number of trailing commands that did not run and have no reply
	local     bool            // this node applied the commands as the leader
	err       error
}

// maxPooledBody is the capacity above which a buffer is not returned to bodyPool.
const maxPooledBody = 64 << 10

// bodyPool holds buffers for encoded commands.
var bodyPool = sync.Pool{New: func() any { return new([]byte) }}

func newProposal(cmds []engine.Command, level uint8) *proposal {
	p := &proposal{created: time.Now(), done: make(chan outcome, 1)}
	p.encode(cmds, level)
	return p
}

// encode stores the encoding of cmds in p.
func (p *proposal) encode(cmds []engine.Command, level uint8) {
	buf := *bodyPool.Get().(*[]byte)
	p.body, p.numCmds, p.level = buf[:0], len(cmds), level
	for i := range cmds {
		p.body = fsm.AppendCommand(p.body, &cmds[i])
	}
}

// frame is a list of proposals that are sent together. A frame of writes becomes one group in the
// log, and its number makes it safe to send the frame twice. The package comment lists the states
// of a frame.
type frame struct {
	read      bool
	number    uint64
	level     uint8
	proposals []*proposal // nil once the frame is finished
	body      []byte      // an encoded group or, for reads, an encoded list of commands
	created   time.Time

	inFlight     bool // sent, and waiting for the response
	maybeApplied bool // an earlier attempt may have been applied
}

// finished reports whether all proposals of f have an outcome, or have moved elsewhere.
func (f *frame) finished() bool { return f.proposals == nil }

// encode moves proposals into f and appends their encoding to dst. Afterwards f.body is a part of
// the returned slice.
func (f *frame) encode(dst []byte, proposals []*proposal, origin fsm.Origin) []byte {
	f.proposals, f.created = proposals, proposals[0].created
	n := countCommands(proposals)
	for _, p := range proposals {
		f.level = max(f.level, p.level)
	}
	from := len(dst)
	if f.read {
		dst = fsm.AppendCount(dst, n)
	} else {
		dst = fsm.AppendGroup(dst, origin, n)
	}
	for _, p := range proposals {
		dst = append(dst, p.body...)
		p.size = len(p.body)
		if buf := p.body; cap(buf) <= maxPooledBody {
			bodyPool.Put(&buf) // not &p.body, which changes below
		}
		p.body = nil
	}
	f.body = dst[from:len(dst):len(dst)]
	return dst
}

// countCommands returns the total number of commands in proposals.
func countCommands(proposals []*proposal) (n int) {
	for _, p := range proposals {
		n += p.numCmds
	}
	return n
}

// split finishes a frame of reads whose replies are too large for one response, and returns two
// frames with half of its proposals each. A frame with a single proposal fails instead.
func (f *frame) split() (halves []*frame) {
	defer func() { f.proposals = nil }()
	if len(f.proposals) == 1 {
		f.fail(ErrLargeReply)
		return nil
	}
	rest := f.body[len(fsm.AppendCount(nil, countCommands(f.proposals))):] // the commands, without their count
	for _, proposals := range [][]*proposal{f.proposals[:len(f.proposals)/2], f.proposals[len(f.proposals)/2:]} {
		h := &frame{read: true, proposals: proposals, created: f.created, body: fsm.AppendCount(nil, countCommands(proposals))}
		for _, p := range proposals {
			h.body, rest = append(h.body, rest[:p.size]...), rest[p.size:]
		}
		halves = append(halves, h)
	}
	return halves
}

// deliverReplies finishes each proposal with its part of r. local is set if this node has applied
// the frame as the leader.
func (f *frame) deliverReplies(r *engine.Replies, local bool) {
	from := 0
	for _, p := range f.proposals {
		n := p.numCmds
		if from+n > r.Len() {
			// The leader sent too few replies, which violates the protocol.
			p.finish(outcome{err: ErrUncertain})
			continue
		}
		p.finish(outcome{replies: r, from: from, local: local})
		from += n
	}
}

// fail finishes all proposals with err, or with ErrUncertain if they may have been applied.
func (f *frame) fail(err error) {
	if f.maybeApplied && !f.read {
		err = ErrUncertain
	}
	for _, p := range f.proposals {
		p.finish(outcome{err: err})
	}
}

// appendReplyRange appends n replies of src to dst, starting at index from.
func appendReplyRange(dst, src *engine.Replies, from, n int) {
	if n == 0 {
		return
	}
	start := 0
	if from > 0 {
		start = src.Ends[from-1]
	}
	shift := len(dst.Buf) - start
	dst.Buf = append(dst.Buf, src.Buf[start:src.Ends[from+n-1]]...)
	for _, end := range src.Ends[from : from+n] {
		dst.Ends = append(dst.Ends, end+shift)
	}
}
