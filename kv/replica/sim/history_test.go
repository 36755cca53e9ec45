package sim

import (
	"slices"
	"strconv"
	"sync"
	"time"
)

// outcome is the outcome of an operation as its client knows it.
type outcome int

const (
	replied outcome = iota
	unknown         // it may take effect at any later time, or never
	refused         // it had no effect
)

const (
	opIncr = iota
	opGet
	opSet
	opDel
	opSwap
	opPush
	opPop
	opAdd
	opRead
	opAck
)

// op is one operation on one key.
type op struct {
	kind     int
	key      string
	arg, old string
	ms       int // SET ... PX
	token    string
	at       *process // the process it was sent to

	call, end    int64 // logical times of call and return
	begun, ended time.Time
	outcome      outcome
	reply        string
}

// localRead is a READONLY read of a counter.
type localRead struct {
	key    string
	at     *process
	begun  time.Time
	number string
	order  int64
}

// tokenRequest combines all ONCEINCR requests for one token into one operation.
type tokenRequest struct {
	key          string
	call, end    int64
	begun, ended time.Time
	outcome      outcome
	number       string
}

// history records all operations.
type history struct {
	w *world

	mu     sync.Mutex
	ops    []*op
	locals []localRead
	tokens map[string]*tokenRequest
	order  []string // the tokens in the order of their first use
}

// begin records a call and returns a function that records its return.
func (h *history) begin(o op) func(outcome, string) {
	o.begun, o.call, o.outcome = time.Now(), h.w.clock.Add(1), unknown
	h.mu.Lock()
	h.ops = append(h.ops, &o)
	h.mu.Unlock()
	return func(out outcome, reply string) {
		h.mu.Lock()
		defer h.mu.Unlock()
		o.ended, o.end, o.outcome, o.reply = time.Now(), h.w.clock.Add(1), out, reply
		h.w.trace("%s %s", o.at.node.name, &o)
	}
}

func (o *op) String() string {
	what := []string{"INCR", "GET", "SET", "DEL", "SWAP", "PUSH", "POP", "XADD", "XREADGROUP", "XACK"}[o.kind] + " " + o.key
	if o.arg != "" {
		what += " " + o.old + ">" + o.arg
	}
	if o.ms > 0 {
		what += " PX " + strconv.Itoa(o.ms)
	}
	if o.token != "" {
		what += " (" + o.token + ")"
	}
	switch o.outcome {
	case unknown:
		return what + " = ?"
	case refused:
		return what + " = refused"
	}
	return what + " = " + strconv.Quote(o.reply)
}

// beginTokens records that an ONCEINCR with these tokens is about to be sent.
func (h *history) beginTokens(key string, tokens []string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.tokens == nil {
		h.tokens = map[string]*tokenRequest{}
	}
	for _, t := range tokens {
		if h.tokens[t] == nil {
			h.tokens[t] = &tokenRequest{key: key, call: h.w.clock.Add(1), begun: time.Now(), outcome: refused}
			h.order = append(h.order, t)
		}
	}
}

// endTokens records the outcome of an ONCEINCR, and checks that each token always gets the same
// number.
func (h *history) endTokens(key string, tokens, numbers []string, o outcome) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for i, t := range tokens {
		a := h.tokens[t]
		if a.outcome == replied {
			if o == replied && numberText(numbers[i]) != a.number {
				h.w.fail("token %s of %s got %s, then %q", t, key, a.number, numbers[i])
			}
			continue
		}
		switch o {
		case replied:
			a.outcome, a.number, a.end, a.ended = replied, numberText(numbers[i]), h.w.clock.Add(1), time.Now()
		case unknown:
			a.outcome = unknown
		}
	}
	h.w.trace("ONCEINCR %s %v = %v, %d", key, tokens, numbers, o)
}

func (h *history) addLocalRead(l localRead) {
	h.mu.Lock()
	defer h.mu.Unlock()
	l.order = h.w.clock.Add(1)
	h.locals = append(h.locals, l)
}

// all returns all operations, including those of ONCEINCR.
func (h *history) all() []*op {
	h.mu.Lock()
	defer h.mu.Unlock()
	list := slices.Clone(h.ops)
	for _, t := range h.order {
		a := h.tokens[t]
		list = append(list, &op{
			kind: opIncr, key: a.key, token: t, call: a.call, end: a.end, begun: a.begun, ended: a.ended,
			outcome: a.outcome, reply: ":" + a.number + "\r\n",
		})
	}
	return list
}
