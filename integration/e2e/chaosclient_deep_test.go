//go:build deep

package e2e

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"pingd/integration/lincheck"
	"pingd/integration/testkit/procs"
	"pingd/integration/testkit/respclient"
)

// Few keys make clients collide, and new registers from time to time keep each history short
// enough for a search.
const (
	chaosCounters  = 2
	chaosRegisters = 3
	chaosAccounts  = 4
	registerLife   = 1500 * time.Millisecond
)

// chaos is shared by all clients of one run.
type chaos struct {
	t      *testing.T
	start  time.Time
	stores []*procs.Node
	stop   atomic.Bool

	counters [chaosCounters]*lincheck.Counter
	tickets  *lincheck.Counter // incremented with ONCE
	pushed   *lincheck.List
	audits   atomic.Int64
	moved    atomic.Int64

	mu        sync.Mutex
	registers map[string]*lincheck.Register
	expiring  []*expiringKey // that may still exist
	expired   []*expiringKey
}

type expiringKey struct {
	name string
	*lincheck.ExpiringKey
}

func newChaos(t *testing.T, stores []*procs.Node) *chaos {
	c := &chaos{t: t, start: time.Now(), stores: stores, registers: map[string]*lincheck.Register{}}
	for i := range c.counters {
		c.counters[i] = lincheck.NewCounter(c.start)
	}
	c.tickets, c.pushed = lincheck.NewCounter(c.start), lincheck.NewList(c.start)
	return c
}

// chaosClient sends random commands, to one store as long as that answers.
type chaosClient struct {
	*chaos
	id    int
	rng   *rand.Rand
	conn  *respclient.Conn // nil if not connected
	store *procs.Node
	n     int // values and tokens used so far
}

// turns are the operations of a chaosClient. Those listed more than once are more frequent.
var turns = []func(*chaosClient){
	(*chaosClient).incr, (*chaosClient).incr, (*chaosClient).count, (*chaosClient).old, (*chaosClient).ticket, (*chaosClient).ticket,
	(*chaosClient).set, (*chaosClient).set, (*chaosClient).get, (*chaosClient).get, (*chaosClient).get, (*chaosClient).del, (*chaosClient).swap, (*chaosClient).swap,
	(*chaosClient).move, (*chaosClient).move, (*chaosClient).audit, (*chaosClient).push, (*chaosClient).setExpiring, (*chaosClient).readExpiring, (*chaosClient).readExpiring,
}

func (v *chaosClient) run() {
	defer v.leave()
	for !v.stop.Load() {
		turns[v.rng.IntN(len(turns))](v)
		if v.rng.IntN(50) == 0 {
			v.leave() // and connect to another store
		}
	}
}

func (v *chaosClient) leave() {
	if v.conn != nil {
		_ = v.conn.Close()
		v.conn = nil
	}
}

// ask sends commands in one write and returns their replies. The outcome is that of the last
// reply.
func (v *chaosClient) ask(cmds ...[]string) ([]respclient.Reply, lincheck.Outcome) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Duration(200+v.rng.IntN(4000))*time.Millisecond)
	defer cancel()
	if v.conn == nil {
		v.store = v.stores[v.rng.IntN(len(v.stores))]
		conn, err := respclient.Dial(ctx, v.store.Redis)
		if err != nil {
			time.Sleep(5 * time.Millisecond)
			return nil, lincheck.Refused
		}
		v.conn = conn
	}
	var b []byte
	for _, cmd := range cmds {
		b = respclient.AppendCommand(b, cmd...)
	}
	until, _ := ctx.Deadline()
	err := v.conn.SetDeadline(until)
	if err == nil {
		err = v.conn.Send(b)
	}
	var replies []respclient.Reply
	for range cmds {
		var r respclient.Reply
		if err == nil {
			r, err = v.conn.Read()
		}
		replies = append(replies, r)
	}
	last := replies[len(replies)-1]
	switch {
	case err != nil:
		v.leave()
		return nil, lincheck.Unknown
	case last.Kind != '-':
		return replies, lincheck.Answered
	case strings.HasPrefix(last.Text, "UNCERTAIN"):
		return nil, lincheck.Unknown
	}
	time.Sleep(2 * time.Millisecond) // the next attempt would be refused at once, too
	return nil, lincheck.Refused
}

// cmd splits a command at its spaces.
func cmd(format string, args ...any) []string { return strings.Fields(fmt.Sprintf(format, args...)) }

// number returns the number in an integer or bulk reply, 0 for nil.
func (v *chaosClient) number(r respclient.Reply) int64 {
	if r.Kind == ':' || r.Nil {
		return r.Int
	}
	n, err := strconv.ParseInt(r.Text, 10, 64)
	if err != nil {
		v.t.Errorf("%c %q is not a number", r.Kind, r.Text)
	}
	return n
}

func (v *chaosClient) incr() {
	i := v.rng.IntN(chaosCounters)
	began := v.counters[i].Begin(true)
	replies, o := v.ask(cmd("INCR n%d", i))
	v.ended(v.counters[i], began, o, replies)
}

func (v *chaosClient) count() {
	i := v.rng.IntN(chaosCounters)
	began := v.counters[i].Begin(false)
	replies, o := v.ask(cmd("GET n%d", i))
	v.ended(v.counters[i], began, o, replies)
}

func (v *chaosClient) ended(h *lincheck.Counter, began lincheck.CounterOp, o lincheck.Outcome, replies []respclient.Reply) {
	n := int64(0)
	if o == lincheck.Answered {
		n = v.number(replies[0])
	}
	h.End(began, o, n)
}

// old reads a counter with READONLY, which may be stale within a bound.
func (v *chaosClient) old() {
	i := v.rng.IntN(chaosCounters)
	began := v.counters[i].Begin(false)
	if replies, o := v.ask(cmd("READONLY"), cmd("GET n%d", i), cmd("READWRITE")); o == lincheck.Answered && replies[1].Kind != '-' {
		v.counters[i].EndLocal(began, v.number(replies[1]))
	}
}

// ticket increments a counter with a token until it gets an answer, and sometimes repeats the
// token, which must give the same number.
func (v *chaosClient) ticket() {
	v.n++
	once := cmd("ONCE t%d.%d 600000 INCR tickets", v.id, v.n)
	began, all := v.tickets.Begin(true), lincheck.Refused
	for range 6 {
		replies, o := v.ask(once)
		if o == lincheck.Unknown {
			all = lincheck.Unknown
		}
		if o != lincheck.Answered {
			continue
		}
		v.tickets.End(began, o, v.number(replies[0]))
		if v.rng.IntN(3) == 0 {
			if again, o := v.ask(once); o == lincheck.Answered && v.number(again[0]) != v.number(replies[0]) {
				v.t.Errorf("%v: %d, and then %d", once, replies[0].Int, again[0].Int)
			}
		}
		return
	}
	v.tickets.End(began, all, 0)
}

// register returns a random key and its history.
func (v *chaosClient) register() (string, *lincheck.Register) {
	key := fmt.Sprintf("r%d.%d", time.Since(v.start)/registerLife, v.rng.IntN(chaosRegisters))
	v.mu.Lock()
	defer v.mu.Unlock()
	h := v.registers[key]
	if h == nil {
		h = lincheck.NewRegister(v.start)
		v.registers[key] = h
	}
	return key, h
}

func (v *chaosClient) value() string {
	v.n++
	return fmt.Sprintf("%d.%d", v.id, v.n)
}

func (v *chaosClient) set() {
	key, h := v.register()
	began := h.Begin(v.id, lincheck.RegisterOp{Kind: lincheck.Set, Arg: v.value()})
	_, o := v.ask(cmd("SET %s %s", key, began.Arg))
	h.End(began, o, "OK")
}

func (v *chaosClient) get() {
	key, h := v.register()
	began := h.Begin(v.id, lincheck.RegisterOp{Kind: lincheck.Get})
	answer := ""
	replies, o := v.ask(cmd("GET %s", key))
	if o == lincheck.Answered {
		answer = replies[0].Text
	}
	h.End(began, o, answer)
}

func (v *chaosClient) del() {
	key, h := v.register()
	began := h.Begin(v.id, lincheck.RegisterOp{Kind: lincheck.Del})
	answer := ""
	replies, o := v.ask(cmd("DEL %s", key))
	if o == lincheck.Answered {
		answer = strconv.FormatInt(replies[0].Int, 10)
	}
	h.End(began, o, answer)
}

// swap sets a key in a transaction that fails if the key has changed since it was read.
func (v *chaosClient) swap() {
	key, h := v.register()
	read := h.Begin(v.id, lincheck.RegisterOp{Kind: lincheck.Get})
	replies, o := v.ask(cmd("WATCH %s", key), cmd("GET %s", key))
	if o != lincheck.Answered || replies[0].Kind == '-' {
		return
	}
	h.End(read, o, replies[1].Text)
	store := v.conn
	began := h.Begin(v.id, lincheck.RegisterOp{Kind: lincheck.Swap, Old: replies[1].Text, Arg: v.value()})
	replies, o = v.ask(cmd("MULTI"), cmd("SET %s %s", key, began.Arg), cmd("EXEC"))
	answer := ""
	if o == lincheck.Answered {
		if answer = "1"; replies[2].Nil {
			answer = "0"
		}
	}
	if v.conn != nil && v.conn != store {
		v.t.Error("a transaction used another connection than its WATCH")
	}
	h.End(began, o, answer)
}

// move transfers an amount from one account to another.
func (v *chaosClient) move() {
	from, to, n := v.rng.IntN(chaosAccounts), v.rng.IntN(chaosAccounts), 1+v.rng.IntN(9)
	if _, o := v.ask(cmd("MULTI"), cmd("DECRBY a%d %d", from, n), cmd("INCRBY a%d %d", to, n), cmd("EXEC")); o == lincheck.Answered {
		v.moved.Add(1)
	}
}

// audit reads all accounts, whose sum is always 0.
func (v *chaosClient) audit() {
	replies, o := v.ask(cmd("MULTI"), cmd("MGET a0 a1"), cmd("GET a2"), cmd("GET a3"), cmd("EXEC"))
	if v.rng.IntN(2) == 0 {
		replies, o = v.ask(cmd("MGET a0 a1 a2 a3"))
	}
	if o != lincheck.Answered {
		return
	}
	sum, held := int64(0), []respclient.Reply{}
	for _, r := range replies[len(replies)-1].Items {
		if r.Kind == '*' {
			held = append(held, r.Items...)
		} else {
			held = append(held, r)
		}
	}
	for _, r := range held {
		sum += v.number(r)
	}
	v.audits.Add(1)
	if sum != 0 || len(held) != chaosAccounts {
		v.t.Errorf("%s: the accounts hold %d: %v", v.store.Name(), sum, held)
	}
}

func (v *chaosClient) push() {
	x := v.value()
	v.pushed.Begin(x)
	_, o := v.ask(cmd("APPEND list %s;", x))
	v.pushed.End(x, o)
}

func (v *chaosClient) setExpiring() {
	ttl := time.Duration(30+v.rng.IntN(1500)) * time.Millisecond
	k := &expiringKey{name: "e" + v.value(), ExpiringKey: lincheck.BeginExpiringKey(v.start, ttl)}
	v.mu.Lock()
	v.expiring = append(v.expiring, k)
	v.mu.Unlock()
	how := [][]string{cmd("SET %s v PX %d", k.name, ttl.Milliseconds())}
	if v.rng.IntN(2) == 0 {
		how = [][]string{cmd("MULTI"), cmd("SET %s v", k.name), cmd("PEXPIRE %s %d", k.name, ttl.Milliseconds()), cmd("EXEC")}
	}
	_, o := v.ask(how...)
	k.End(o)
}

func (v *chaosClient) readExpiring() {
	v.mu.Lock()
	var k *expiringKey
	if n := len(v.expiring); n > 0 {
		if k = v.expiring[v.rng.IntN(n)]; k.Finished() {
			v.chaos.expired = append(v.chaos.expired, k)
			for i, other := range v.expiring {
				if other == k {
					v.expiring[i] = v.expiring[n-1]
				}
			}
			v.expiring = v.expiring[:n-1]
		}
	}
	v.mu.Unlock()
	if k == nil {
		return
	}
	began := k.BeginRead()
	if replies, o := v.ask(cmd("EXISTS %s", k.name)); o == lincheck.Answered {
		k.EndRead(began, replies[0].Int == 1)
	}
}
