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

// handOvers is a round in which the clients of each pair hand one element to and fro: one waits for it
// with BLPOP until the other pushes it.
type handOvers struct {
	addr     string
	keys     []string // the list from which each client pops; an even number
	replicas int      // WAIT for so many after each write; 0: no WAIT
	takes    time.Duration
}

// lastElement ends the client that receives it.
const lastElement = "last"

// lastAnswer bounds the answers that are pending at the end of a round.
const lastAnswer = 10 * time.Second

// run returns how often an element was handed over.
func (r handOvers) run(ctx context.Context) (int64, error) {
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
	// After an error the pushes end, but the pops still wait.
	ctx, cancel := context.WithTimeout(ctx, r.takes+lastAnswer)
	defer cancel()
	defer context.AfterFunc(ctx, func() {
		for _, c := range conns {
			_ = c.SetDeadline(time.Now())
		}
	})()
	until := time.Now().Add(r.takes)
	errs := make([]error, len(conns))
	var elements atomic.Int64
	var wg sync.WaitGroup
	for i, c := range conns {
		wg.Go(func() {
			n, err := r.client(c, i, until)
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

// client pops from its own list and pushes to that of its partner. The first of a pair begins
// and ends.
func (r handOvers) client(conn *respclient.Conn, i int, until time.Time) (popped int64, err error) {
	write := func(batch []byte, words ...string) []byte {
		batch = respclient.AppendCommand(batch, words...)
		if r.replicas > 0 {
			batch = respclient.AppendCommand(batch, "WAIT", strconv.Itoa(r.replicas), "0")
		}
		return batch
	}
	partner := r.keys[i^1]
	pop := write(nil, "BLPOP", r.keys[i], "0")
	pushAndPop := append(write(nil, "RPUSH", partner, "element"), pop...)
	commands := pushAndPop
	if i%2 == 1 {
		commands = pop
	}
	for {
		if err := conn.Send(commands); err != nil {
			return popped, fmt.Errorf("send: %w", err)
		}
		if len(commands) > len(pop) {
			if _, err := r.reply(conn); err != nil {
				return popped, fmt.Errorf("RPUSH: %w", err)
			}
		}
		reply, err := r.reply(conn)
		if err != nil {
			return popped, fmt.Errorf("BLPOP: %w", err)
		}
		if len(reply.Items) != 2 {
			return popped, fmt.Errorf("BLPOP: %w", respclient.ErrProtocol)
		}
		popped++
		if reply.Items[1].Text == lastElement {
			return popped, nil
		}
		if i%2 == 0 && time.Now().After(until) {
			if _, err := conn.Call("RPUSH", partner, lastElement); err != nil {
				return popped, err
			}
			return popped, nil
		}
		commands = pushAndPop
	}
}

// reply reads the reply to a write, and to the WAIT behind it.
func (r handOvers) reply(conn *respclient.Conn) (respclient.Reply, error) {
	reply, err := conn.Read()
	if err == nil && reply.Kind == '-' {
		err = respclient.Error(reply.Text)
	}
	if err == nil && r.replicas > 0 {
		_, err = conn.ReadInt()
	}
	return reply, err
}
