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

// The kinds of operations. opSwap is a compare-and-swap, and opPush and opPop work on lists.
const (
	opIncr = iota
	opGet
	opSet
	opDel
	opSwap
	opPush
	opPop
	opStreamAdd
	opStreamRead
	opStreamAck
)

// op is one operation on one key.
type op struct {
	kind      int
	key       string
	arg       string   // the value that is written
	old       string   // the value that opSwap expects
	ttlMillis int      // the PX argument of SET
	token     string   // the token of ONCE or ONCEINCR
	process   *process // the process it was sent to

	call, end    int64     // logical times of call and return
	begun, ended time.Time // the same by the fake clock
	outcome      outcome
	reply        string
}

// localRead is a READONLY read of a counter.
type localRead struct {
	key     string
	process *process
	begun   time.Time
	number  string // the value that was read
	order   int64  // logical time of the read
}

// tokenRequest combines all ONCEINCR requests for one token into one operation. ONCEINCR increments
// a counter once for each new token, and returns the same number whenever a token is repeated.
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
		h.w.trace("%s %s", o.process.node.name, &o)
	}
}

func (o *op) String() string {
	what := []string{"INCR", "GET", "SET", "DEL", "SWAP", "PUSH", "POP", "XADD", "XREADGROUP", "XACK"}[o.kind] + " " + o.key
	if o.arg != "" {
		what += " " + o.old + ">" + o.arg
	}
	if o.ttlMillis > 0 {
		what += " PX " + strconv.Itoa(o.ttlMillis)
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
		request := h.tokens[t]
		if request.outcome == replied {
			if o == replied && numberText(numbers[i]) != request.number {
				h.w.fail("token %s of %s got %s, then %q", t, key, request.number, numbers[i])
			}
			continue
		}
		switch o {
		case replied:
			request.outcome, request.number, request.end, request.ended = replied, numberText(numbers[i]), h.w.clock.Add(1), time.Now()
		case unknown:
			request.outcome = unknown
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
		request := h.tokens[t]
		list = append(list, &op{
			kind: opIncr, key: request.key, token: t, call: request.call, end: request.end, begun: request.begun, ended: request.ended,
			outcome: request.outcome, reply: ":" + request.number + "\r\n",
		})
	}
	return list
}
