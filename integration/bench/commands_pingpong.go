//go:build e2e

package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"pingd/integration/testkit/respclient"
)

// pingPongRound is a round in which pairs of clients pass one element back and forth. Each client
// waits in BLPOP until its partner pushes the element.
type pingPongRound struct {
	addr     string
	keys     []string // the list that each client pops from; the number of keys is even
	replicas int      // the argument of the WAIT after each write, or 0 for no WAIT
	duration time.Duration
}

// lastElement makes the client that receives it stop.
const lastElement = "last"

// finalReplyTimeout limits the wait for replies that are pending at the end of a round.
const finalReplyTimeout = 10 * time.Second

// run runs the round and returns the number of elements that were popped.
func (r pingPongRound) run(ctx context.Context) (int64, error) {
	var conns []*respclient.Conn
	defer func() {
		for _, c := range conns {
			c.Close()
		}
	}()
	for range r.keys {
		c, err := respclient.Dial(ctx, r.addr)
		if err != nil {
			return 0, fmt.Errorf("connect: %w", err)
		}
		conns = append(conns, c)
	}
	// After an error nothing is pushed any more, so the deadline must interrupt the clients that
	// are blocked in BLPOP.
	ctx, cancel := context.WithTimeout(ctx, r.duration+finalReplyTimeout)
	defer cancel()
	defer context.AfterFunc(ctx, func() {
		for _, c := range conns {
			_ = c.SetDeadline(time.Now())
		}
	})()
	until := time.Now().Add(r.duration)
	errs := make([]error, len(conns))
	var elements atomic.Int64
	var wg sync.WaitGroup
	for i, c := range conns {
		wg.Go(func() {
			n, err := r.runClient(c, i, until)
			elements.Add(n)
			if err != nil {
				errs[i] = fmt.Errorf("client %d: %w", i+1, err)
				cancel()
			}
		})
	}
	wg.Wait()
	return elements.Load(), errors.Join(errs...)
}

// runClient runs client i, which pops from its own list and pushes to its partner's list. The first
// client of each pair starts and ends the exchange.
func (r pingPongRound) runClient(conn *respclient.Conn, i int, until time.Time) (popped int64, err error) {
	appendWrite := func(batch []byte, words ...string) []byte {
		batch = respclient.AppendCommand(batch, words...)
		if r.replicas > 0 {
			batch = respclient.AppendCommand(batch, "WAIT", strconv.Itoa(r.replicas), "0")
		}
		return batch
	}
	isFirst := i%2 == 0
	partner := r.keys[i^1] // the pairs are 0 and 1, 2 and 3, and so on
	pop := appendWrite(nil, "BLPOP", r.keys[i], "0")
	pushAndPop := append(appendWrite(nil, "RPUSH", partner, "element"), pop...)
	commands := pushAndPop
	if !isFirst {
		commands = pop
	}
	for {
		if err := conn.Send(commands); err != nil {
			return popped, fmt.Errorf("send: %w", err)
		}
		if len(commands) > len(pop) { // an RPUSH was sent, and its reply comes first
			if _, err := r.readReply(conn); err != nil {
				return popped, fmt.Errorf("RPUSH: %w", err)
			}
		}
		reply, err := r.readReply(conn)
		if err != nil {
			return popped, fmt.Errorf("BLPOP: %w", err)
		}
		if len(reply.Items) != 2 { // the key and the element
			return popped, fmt.Errorf("BLPOP: %w", respclient.ErrProtocol)
		}
		popped++
		if reply.Items[1].Text == lastElement {
			return popped, nil
		}
		if isFirst && time.Now().After(until) {
			if _, err := conn.Call("RPUSH", partner, lastElement); err != nil {
				return popped, err
			}
			return popped, nil
		}
		commands = pushAndPop
	}
}

// readReply reads the reply to a write, and the reply to the WAIT that follows it.
func (r pingPongRound) readReply(conn *respclient.Conn) (respclient.Reply, error) {
	reply, err := conn.Read()
	if err == nil && reply.Kind == '-' {
		err = respclient.Error(reply.Text)
	}
	if err == nil && r.replicas > 0 {
		_, err = conn.ReadInt()
	}
	return reply, err
}
