package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"pingd/integration/testkit"
	"pingd/kv/engine"
	"pingd/kv/replica"
)

// client sends one operation after another, each to a random node, and records the results. Only
// clients change the data.
type client struct {
	w          *world
	id         int
	rng        *rand.Rand
	valueCount int      // used to make unique values and tokens
	tokens     []string // the ONCEINCR tokens that this client has used
}

// keysPerKind is the number of keys of each kind. It is small, so that clients conflict. The first
// letter of a key is its kind:
//
//	c  a counter
//	o  a counter that is incremented with ONCE
//	b  a counter that is incremented in batches with ONCEINCR
//	r  a register, which is set, deleted and swapped
//	e  a register that expires
//	q  a list
//	s  a stream
//
// Scripts and the final checks also use the counter "f".
const keysPerKind = 3

// run sends random operations until ctx is done. Each operation calls hist.begin before it sends
// its command, and the returned function with the outcome and the reply.
func (c *client) run(ctx context.Context) {
	for testkit.Sleep(ctx, c.pause()) {
		p := c.w.process(pick(c.rng, c.w.nodes...))
		if p == nil {
			continue
		}
		operation := pick(c.rng, (*client).incr, (*client).incr, (*client).getCounter, (*client).set, (*client).get, (*client).compareAndSwap,
			(*client).del, (*client).pipeline, (*client).once, (*client).onceIncr, (*client).setExpiring, (*client).getExpiring, (*client).readLocal, (*client).readLocal,
			(*client).push, (*client).pop, (*client).add, (*client).consume)
		operation(c, p)
	}
}

// pause returns the time until the client's next operation.
func (c *client) pause() time.Duration {
	upTo := func(limit time.Duration) time.Duration { return time.Duration(c.rng.Int64N(int64(limit))) }
	if c.w.plan.quiet == nil {
		return upTo(30 * time.Millisecond)
	}
	return c.w.nextPause(upTo(longClientPause), upTo(quietClientPause))
}

// tokenLifetime is longer than any run, in milliseconds.
const tokenLifetime = "36000000"

func command(words ...string) engine.Command {
	cmd := engine.Command{Proto: 2}
	for _, s := range words {
		cmd.Args = append(cmd.Args, []byte(s))
	}
	return cmd
}

// send runs one group of commands and classifies its outcome.
func (c *client) send(p *process, cmds ...engine.Command) (replies []string, o outcome) {
	limit := time.Duration(50+c.rng.IntN(4000)) * time.Millisecond
	replies, err, done := p.do(cmds, limit)
	if o = outcomeOf(err, done); o != replied {
		return nil, o
	}
	return replies, replied
}

// outcomeOf returns the outcome of a command from the results of process.do.
func outcomeOf(err error, done bool) outcome {
	switch {
	case !done, errors.Is(err, replica.ErrUncertain):
		return unknown
	case err != nil:
		return refused
	}
	return replied
}

// value returns a new, unique value.
func (c *client) value() string {
	c.valueCount++
	return fmt.Sprintf("v%d.%d", c.id, c.valueCount)
}

// key returns a random key of the given kind.
func (c *client) key(kind string) string { return kind + strconv.Itoa(c.rng.IntN(keysPerKind)) }

func (c *client) incr(p *process) {
	key := c.key("c")
	done := c.w.hist.begin(op{kind: opIncr, key: key, process: p})
	replies, o := c.send(p, command("INCR", key))
	done(o, firstReply(replies))
}

func (c *client) getCounter(p *process) {
	key := c.key("c")
	done := c.w.hist.begin(op{kind: opGet, key: key, process: p})
	replies, o := c.send(p, command("GET", key))
	done(o, firstReply(replies))
}

func (c *client) set(p *process) {
	key, v := c.key("r"), c.value()
	done := c.w.hist.begin(op{kind: opSet, key: key, arg: v, process: p})
	replies, o := c.send(p, command("SET", key, v))
	done(o, firstReply(replies))
}

func (c *client) get(p *process) {
	key := c.key("r")
	done := c.w.hist.begin(op{kind: opGet, key: key, process: p})
	replies, o := c.send(p, command("GET", key))
	done(o, firstReply(replies))
}

func (c *client) del(p *process) {
	if c.rng.IntN(3) > 0 {
		return
	}
	key := c.key("r")
	done := c.w.hist.begin(op{kind: opDel, key: key, process: p})
	replies, o := c.send(p, command("DEL", key))
	done(o, firstReply(replies))
}

// pipeline sends a group whose commands are separate operations.
func (c *client) pipeline(p *process) {
	a, b := c.key("c"), c.key("c")
	var cmds []engine.Command
	var dones []func(outcome, string)
	for _, o := range []op{{kind: opGet, key: b}, {kind: opIncr, key: a}, {kind: opGet, key: a}, {kind: opIncr, key: b}, {kind: opGet, key: b}} {
		o.process = p
		word := "GET"
		if o.kind == opIncr {
			word = "INCR"
		}
		cmds = append(cmds, command(word, o.key))
		dones = append(dones, c.w.hist.begin(o))
	}
	replies, o := c.send(p, cmds...)
	for i, done := range dones {
		if o == replied {
			done(o, replies[i])
		} else {
			done(o, "")
		}
	}
}

// compareAndSwap does what the Redis server does for WATCH, GET, MULTI, SET, EXEC. The internal
// commands PINGD.VERSION and PINGD.REMOVED take the place of WATCH. They return the key's version,
// which is 0 for an absent key, and a value that changes when the key is deleted.
func (c *client) compareAndSwap(p *process) {
	key, v := c.key("r"), c.value()
	watched, o := c.send(p, command("PINGD.VERSION", key), command("PINGD.REMOVED", key))
	if o != replied {
		return
	}
	getDone := c.w.hist.begin(op{kind: opGet, key: key, process: p})
	replies, o := c.send(p, command("GET", key))
	if o != replied {
		getDone(o, "")
		return
	}
	getDone(o, replies[0])
	old := bulkText(replies[0])
	version, err := strconv.ParseUint(numberText(watched[0]), 10, 64)
	if err != nil {
		c.w.fail("PINGD.VERSION %s returns %q", key, watched[0])
		return
	}
	if version == 0 { // the key may have been created and deleted
		replies, o = c.send(p, command("PINGD.VERSION", key), command("PINGD.REMOVED", key))
		if o != replied || !slices.Equal(replies, watched) {
			return
		}
	}
	done := c.w.hist.begin(op{kind: opSwap, key: key, old: old, arg: v, process: p})
	txn := &engine.Txn{Watch: []engine.Watch{{Key: []byte(key), Version: version}}, Cmds: []engine.Command{command("SET", key, v)}}
	replies, o = c.send(p, engine.Command{Proto: 2, Txn: txn})
	done(o, firstReply(replies))
}

// once sends an INCR with a ONCE token until it gets a reply, and sometimes again after that.
// However often it is sent, it must count once and return the same number.
func (c *client) once(p *process) {
	c.valueCount++
	key, token := c.key("o"), fmt.Sprintf("t%d.%d", c.id, c.valueCount)
	done := c.w.hist.begin(op{kind: opIncr, key: key, process: p, token: token})
	overall, reply := refused, ""
	for range 4 {
		if p == nil {
			p = c.w.process(pick(c.rng, c.w.nodes...))
			if p == nil {
				time.Sleep(10 * time.Millisecond)
				continue
			}
		}
		replies, o := c.send(p, command("ONCE", token, tokenLifetime, "INCR", key))
		p = nil
		if o == unknown {
			overall = unknown
		}
		if o != replied {
			continue
		}
		if overall == replied && firstReply(replies) != reply {
			c.w.fail("token %s got %q, then %q", token, reply, replies[0])
		}
		overall, reply = replied, firstReply(replies)
		if c.rng.IntN(2) == 0 {
			break
		}
	}
	done(overall, reply)
}

// onceIncr requests numbers for a batch of tokens, some of which were used before.
func (c *client) onceIncr(p *process) {
	c.valueCount++
	key := fmt.Sprintf("b%d", c.id%keysPerKind)
	words := []string{"ONCEINCR", key, tokenLifetime}
	if n := len(c.tokens); n > 0 && c.rng.IntN(2) == 0 {
		words = append(words, c.tokens[c.rng.IntN(n)])
	}
	for i := range 1 + c.rng.IntN(3) {
		t := fmt.Sprintf("u%d.%d.%d", c.id, c.valueCount, i)
		words = append(words, t)
		c.tokens = append(c.tokens, t)
	}
	tokens := words[3:] // after the command, the key and the lifetime
	c.w.hist.beginTokens(key, tokens)
	replies, o := c.send(p, command(words...))
	var numbers []string
	if o == replied {
		numbers = strings.Split(strings.TrimSuffix(firstReply(replies), "\r\n"), "\r\n")[1:] // after the header of the array
		if len(numbers) != len(tokens) {
			c.w.fail("ONCEINCR of %d tokens returns %q", len(tokens), replies[0])
			return
		}
	}
	c.w.hist.endTokens(key, tokens, numbers, o)
}

// setExpiring sets a key that expires.
func (c *client) setExpiring(p *process) {
	key, v, ms := c.key("e"), c.value(), 20+c.rng.IntN(1500)
	done := c.w.hist.begin(op{kind: opSet, key: key, arg: v, ttlMillis: ms, process: p})
	replies, o := c.send(p, command("SET", key, v, "PX", strconv.Itoa(ms)))
	done(o, firstReply(replies))
}

func (c *client) getExpiring(p *process) {
	key := c.key("e")
	done := c.w.hist.begin(op{kind: opGet, key: key, process: p})
	replies, o := c.send(p, command("GET", key))
	done(o, firstReply(replies))
}

// readLocal reads a counter from the node's own data.
func (c *client) readLocal(p *process) {
	key := c.key("c")
	if !p.awaitThaw() {
		return
	}
	begun := time.Now()
	var out engine.Replies
	if err := p.replica.ReadLocal([]engine.Command{command("GET", key)}, &out); err != nil || p.isGone() {
		return
	}
	c.w.hist.addLocalRead(localRead{key: key, process: p, begun: begun, number: numberText(string(out.At(0)))})
}

func firstReply(replies []string) string {
	if len(replies) == 0 {
		return ""
	}
	return replies[0]
}

// bulkText returns the value of a bulk reply; "" for null.
func bulkText(reply string) string {
	if reply == "$-1\r\n" {
		return ""
	}
	_, v, _ := strings.Cut(strings.TrimSuffix(reply, "\r\n"), "\r\n")
	return v
}

// numberText returns the digits of an integer or bulk reply; "0" for null.
func numberText(reply string) string {
	if strings.HasPrefix(reply, ":") {
		return strings.TrimSuffix(reply[1:], "\r\n")
	}
	if v := bulkText(reply); v != "" {
		return v
	}
	return "0"
}

// oneCommand returns a group of one command.
func oneCommand(words ...string) []engine.Command { return []engine.Command{command(words...)} }
