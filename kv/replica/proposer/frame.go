package proposer

import (
	"sync"
	"time"

	"pingd/kv/engine"
	"pingd/kv/replica/fsm"
)

// proposal is the encoded commands of one call.
type proposal struct {
	body  []byte // the commands, from bodies
	n     int    // how many
	size  int    // of body, once that has become a part of its frame's
	level uint8  // of the commands, see spec.Level
	born  time.Time
	done  chan outcome // of capacity 1
	of    *Request     // instead of done; it may be used again once it is finished
}

// finish passes the outcome on. It is called once.
func (p *proposal) finish(o outcome) {
	if p.of != nil {
		p.of.finish(o)
		return
	}
	p.done <- o
}

// outcome is the result of a proposal: its replies, which begin at from, or an error.
type outcome struct {
	replies   *engine.Replies
	from      int
	postponed int  // commands at the end of the proposal that did not run, and have no reply
	local     bool // applied by this node while it led
	err       error
}

// bodies holds buffers for encoded commands.
var bodies = sync.Pool{New: func() any { return new([]byte) }}

func newProposal(cmds []engine.Command, level uint8) *proposal {
	p := &proposal{born: time.Now(), done: make(chan outcome, 1)}
	p.encode(cmds, level)
	return p
}

// encode makes p a proposal of cmds.
func (p *proposal) encode(cmds []engine.Command, level uint8) {
	buf := *bodies.Get().(*[]byte)
	p.body, p.n, p.level = buf[:0], len(cmds), level
	for i := range cmds {
		p.body = fsm.AppendCommand(p.body, &cmds[i])
	}
}

// frame is the proposals that are sent together. A frame of writes is one group of the
// log; its number makes it safe to send it twice.
type frame struct {
	read      bool
	number    uint64
	level     uint8
	proposals []*proposal
	body      []byte // an encoded group, or for reads an encoded command list
	born      time.Time

	inFlight     bool // passed to Raft or to the leader
	maybeApplied bool // was passed on before, and may have been applied
}

// fill makes f the frame of proposals and appends their encoding to dst. f.body is a
// part of the result.
func (f *frame) fill(dst []byte, proposals []*proposal, origin fsm.Origin) []byte {
	f.proposals, f.born = proposals, proposals[0].born
	n := count(proposals)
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
		if buf := p.body; cap(buf) <= 64<<10 {
			bodies.Put(&buf) // not &p.body, which changes below
		}
		p.body = nil
	}
	f.body = dst[from:len(dst):len(dst)]
	return dst
}

// count returns the number of commands in proposals.
func count(proposals []*proposal) (n int) {
	for _, p := range proposals {
		n += p.n
	}
	return n
}

// split makes two frames of a frame of reads whose replies are too large together. A
// proposal whose own replies are too large fails.
func (f *frame) split() (halves []*frame) {
	defer func() { f.proposals = nil }()
	if len(f.proposals) == 1 {
		f.fail(ErrLargeReply)
		return nil
	}
	rest := f.body[len(fsm.AppendCount(nil, count(f.proposals))):]
	for _, proposals := range [][]*proposal{f.proposals[:len(f.proposals)/2], f.proposals[len(f.proposals)/2:]} {
		h := &frame{read: true, proposals: proposals, born: f.born, body: fsm.AppendCount(nil, count(proposals))}
		for _, p := range proposals {
			h.body, rest = append(h.body, rest[:p.size]...), rest[p.size:]
		}
		halves = append(halves, h)
	}
	return halves
}

// resolve passes each proposal its replies.
func (f *frame) resolve(r *engine.Replies, local bool) {
	from := 0
	for _, p := range f.proposals {
		n := p.n
		if from+n > r.Len() {
			// Too few replies: the peer breaks the protocol.
			p.finish(outcome{err: ErrUncertain})
			continue
		}
		p.finish(outcome{replies: r, from: from, local: local})
		from += n
	}
}

// fail ends all proposals with err, or with ErrUncertain if they may have been applied.
func (f *frame) fail(err error) {
	if f.maybeApplied && !f.read {
		err = ErrUncertain
	}
	for _, p := range f.proposals {
		p.finish(outcome{err: err})
	}
}

// appendRange appends n replies of src, beginning at from, to dst.
func appendRange(dst, src *engine.Replies, from, n int) {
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
