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

// There are few keys, so that clients collide. The registers are replaced regularly, which keeps
// each history short enough for the linearizability search.
const (
	chaosCounters    = 2
	chaosRegisters   = 3
	chaosAccounts    = 4
	registerLifetime = 1500 * time.Millisecond
)

// chaos is shared by all clients of one run of TestChaos. It holds a history for each key. A client
// calls the history's Begin before it sends a command, and End with the outcome: answered, refused
// (certainly not applied) or unknown. After the run, each history is checked for linearizability.
type chaos struct {
	t      *testing.T
	start  time.Time
	stores []*procs.Node
	stop   atomic.Bool

	counters  [chaosCounters]*lincheck.Counter
	tickets   *lincheck.Counter // incremented with ONCE
	pushed    *lincheck.List    // the values appended to the key "list"
	audits    atomic.Int64      // how often the sum of the accounts was checked
	transfers atomic.Int64      // completed transfers between accounts

	mu        sync.Mutex
	registers map[string]*lincheck.Register
	expiring  []*expiringKey // keys that may still exist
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

// chaosClient sends random commands. It stays with one store until the connection fails or it
// disconnects at random.
type chaosClient struct {
	*chaos
	id       int
	rng      *rand.Rand
	conn     *respclient.Conn // nil if not connected
	store    *procs.Node
	sequence int // the number of values and tokens used so far
}

// chaosOperations are the operations of a chaosClient. An operation that is listed several times is
// chosen more often.
var chaosOperations = []func(*chaosClient){
	(*chaosClient).incr, (*chaosClient).incr, (*chaosClient).readCounter, (*chaosClient).readStale, (*chaosClient).incrOnce, (*chaosClient).incrOnce,
	(*chaosClient).set, (*chaosClient).set, (*chaosClient).get, (*chaosClient).get, (*chaosClient).get, (*chaosClient).del, (*chaosClient).swap, (*chaosClient).swap,
	(*chaosClient).transfer, (*chaosClient).transfer, (*chaosClient).audit, (*chaosClient).push, (*chaosClient).setExpiring, (*chaosClient).readExpiring, (*chaosClient).readExpiring,
}

func (v *chaosClient) run() {
	defer v.disconnect()
	for !v.stop.Load() {
		chaosOperations[v.rng.IntN(len(chaosOperations))](v)
		if v.rng.IntN(50) == 0 {
			v.disconnect() // the next operation connects to a random store
		}
	}
}

func (v *chaosClient) disconnect() {
	if v.conn != nil {
		_ = v.conn.Close()
		v.conn = nil
	}
}

// send sends commands in one write and returns their replies. The last reply determines the
// outcome.
func (v *chaosClient) send(cmds ...[]string) ([]respclient.Reply, lincheck.Outcome) {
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
		v.disconnect()
		return nil, lincheck.Unknown
	case last.Kind != '-':
		return replies, lincheck.Answered
	case strings.HasPrefix(last.Text, "UNCERTAIN"):
		return nil, lincheck.Unknown
	}
	time.Sleep(2 * time.Millisecond) // the next attempt would be refused at once, too
	return nil, lincheck.Refused
}

// commandf formats a command and splits it at spaces.
func commandf(format string, args ...any) []string {
	return strings.Fields(fmt.Sprintf(format, args...))
}

// parseNumber returns the number in an integer or bulk reply, or 0 for a nil reply.
func (v *chaosClient) parseNumber(r respclient.Reply) int64 {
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
	began := v.counters[i].Begin(true /* INCR */)
	replies, o := v.send(commandf("INCR n%d", i))
	v.recordCounterOp(v.counters[i], began, o, replies)
}

func (v *chaosClient) readCounter() {
	i := v.rng.IntN(chaosCounters)
	began := v.counters[i].Begin(false /* a read */)
	replies, o := v.send(commandf("GET n%d", i))
	v.recordCounterOp(v.counters[i], began, o, replies)
}

func (v *chaosClient) recordCounterOp(h *lincheck.Counter, began lincheck.CounterOp, o lincheck.Outcome, replies []respclient.Reply) {
	n := int64(0)
	if o == lincheck.Answered {
		n = v.parseNumber(replies[0])
	}
	h.End(began, o, n)
}

// readStale reads a counter with READONLY, which allows bounded staleness.
func (v *chaosClient) readStale() {
	i := v.rng.IntN(chaosCounters)
	began := v.counters[i].Begin(false /* a read */)
	if replies, o := v.send(commandf("READONLY"), commandf("GET n%d", i), commandf("READWRITE")); o == lincheck.Answered && replies[1].Kind != '-' {
		v.counters[i].EndLocal(began, v.parseNumber(replies[1]))
	}
}

// incrOnce increments a counter with ONCE, retrying with the same token until it gets a reply.
// Sometimes it then sends the token again, which must return the same number.
func (v *chaosClient) incrOnce() {
	v.sequence++
	once := commandf("ONCE t%d.%d 600000 INCR tickets", v.id, v.sequence)
	began, outcome := v.tickets.Begin(true /* INCR */), lincheck.Refused
	for range 6 {
		replies, o := v.send(once)
		if o == lincheck.Unknown {
			outcome = lincheck.Unknown
		}
		if o != lincheck.Answered {
			continue
		}
		v.tickets.End(began, o, v.parseNumber(replies[0]))
		if v.rng.IntN(3) == 0 {
			if again, o := v.send(once); o == lincheck.Answered && v.parseNumber(again[0]) != v.parseNumber(replies[0]) {
				v.t.Errorf("%v: %d, and then %d", once, replies[0].Int, again[0].Int)
			}
		}
		return
	}
	v.tickets.End(began, outcome, 0)
}

// pickRegister returns a random register's key and history. A register is a key that clients set,
// read, delete and swap.
func (v *chaosClient) pickRegister() (string, *lincheck.Register) {
	key := fmt.Sprintf("r%d.%d", time.Since(v.start)/registerLifetime, v.rng.IntN(chaosRegisters))
	v.mu.Lock()
	defer v.mu.Unlock()
	h := v.registers[key]
	if h == nil {
		h = lincheck.NewRegister(v.start)
		v.registers[key] = h
	}
	return key, h
}

func (v *chaosClient) uniqueValue() string {
	v.sequence++
	return fmt.Sprintf("%d.%d", v.id, v.sequence)
}

func (v *chaosClient) set() {
	key, h := v.pickRegister()
	began := h.Begin(v.id, lincheck.RegisterOp{Kind: lincheck.Set, Arg: v.uniqueValue()})
	_, o := v.send(commandf("SET %s %s", key, began.Arg))
	h.End(began, o, "OK")
}

func (v *chaosClient) get() {
	key, h := v.pickRegister()
	began := h.Begin(v.id, lincheck.RegisterOp{Kind: lincheck.Get})
	result := ""
	replies, o := v.send(commandf("GET %s", key))
	if o == lincheck.Answered {
		result = replies[0].Text
	}
	h.End(began, o, result)
}

func (v *chaosClient) del() {
	key, h := v.pickRegister()
	began := h.Begin(v.id, lincheck.RegisterOp{Kind: lincheck.Del})
	result := ""
	replies, o := v.send(commandf("DEL %s", key))
	if o == lincheck.Answered {
		result = strconv.FormatInt(replies[0].Int, 10)
	}
	h.End(began, o, result)
}

// swap sets a key in a transaction that fails if the key has changed since it was read.
func (v *chaosClient) swap() {
	key, h := v.pickRegister()
	read := h.Begin(v.id, lincheck.RegisterOp{Kind: lincheck.Get})
	replies, o := v.send(commandf("WATCH %s", key), commandf("GET %s", key))
	if o != lincheck.Answered || replies[0].Kind == '-' {
		return
	}
	h.End(read, o, replies[1].Text)
	watchConn := v.conn
	began := h.Begin(v.id, lincheck.RegisterOp{Kind: lincheck.Swap, Old: replies[1].Text, Arg: v.uniqueValue()})
	replies, o = v.send(commandf("MULTI"), commandf("SET %s %s", key, began.Arg), commandf("EXEC"))
	result := ""
	if o == lincheck.Answered {
		result = "1"
		if replies[2].Nil {
			result = "0" // the key had changed
		}
	}
	if v.conn != nil && v.conn != watchConn {
		v.t.Error("a transaction used a different connection from its WATCH")
	}
	h.End(began, o, result)
}

// transfer moves an amount from one account to another.
func (v *chaosClient) transfer() {
	from, to, n := v.rng.IntN(chaosAccounts), v.rng.IntN(chaosAccounts), 1+v.rng.IntN(9)
	if _, o := v.send(commandf("MULTI"), commandf("DECRBY a%d %d", from, n), commandf("INCRBY a%d %d", to, n), commandf("EXEC")); o == lincheck.Answered {
		v.transfers.Add(1)
	}
}

// audit reads all accounts, whose sum is always 0.
func (v *chaosClient) audit() {
	replies, o := v.send(commandf("MULTI"), commandf("MGET a0 a1"), commandf("GET a2"), commandf("GET a3"), commandf("EXEC"))
	if v.rng.IntN(2) == 0 {
		replies, o = v.send(commandf("MGET a0 a1 a2 a3"))
	}
	if o != lincheck.Answered {
		return
	}
	var sum int64
	var balances []respclient.Reply
	for _, r := range replies[len(replies)-1].Items {
		if r.Kind == '*' {
			balances = append(balances, r.Items...)
		} else {
			balances = append(balances, r)
		}
	}
	for _, r := range balances {
		sum += v.parseNumber(r)
	}
	v.audits.Add(1)
	if sum != 0 || len(balances) != chaosAccounts {
		v.t.Errorf("%s: the accounts sum to %d, want 0: %v", v.store.Name(), sum, balances)
	}
}

// push appends a unique value to a string, which serves as an append-only list.
func (v *chaosClient) push() {
	x := v.uniqueValue()
	v.pushed.Begin(x)
	_, o := v.send(commandf("APPEND list %s;", x))
	v.pushed.End(x, o)
}

// setExpiring creates a key with a random time to live, in one of two ways.
func (v *chaosClient) setExpiring() {
	ttl := time.Duration(30+v.rng.IntN(1500)) * time.Millisecond
	k := &expiringKey{name: "e" + v.uniqueValue(), ExpiringKey: lincheck.BeginExpiringKey(v.start, ttl)}
	v.mu.Lock()
	v.expiring = append(v.expiring, k)
	v.mu.Unlock()
	commands := [][]string{commandf("SET %s v PX %d", k.name, ttl.Milliseconds())}
	if v.rng.IntN(2) == 0 {
		commands = [][]string{commandf("MULTI"), commandf("SET %s v", k.name), commandf("PEXPIRE %s %d", k.name, ttl.Milliseconds()), commandf("EXEC")}
	}
	_, o := v.send(commands...)
	k.End(o)
}

// readExpiring records whether a random expiring key exists. It also moves the key to the expired
// keys once its history is finished.
func (v *chaosClient) readExpiring() {
	v.mu.Lock()
	var k *expiringKey
	if n := len(v.expiring); n > 0 {
		k = v.expiring[v.rng.IntN(n)]
		if k.Finished() {
			v.expired = append(v.expired, k)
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
	if replies, o := v.send(commandf("EXISTS %s", k.name)); o == lincheck.Answered {
		k.EndRead(began, replies[0].Int == 1)
	}
}
