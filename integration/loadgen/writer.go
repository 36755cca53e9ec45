package loadgen

import (
	"context"
	"fmt"
	"time"

	"pingd/integration/testkit"
	"pingd/integration/testkit/respclient"
)

// Writer is one client that increments one key, like an application that knows several nodes. After
// an error or a timeout it calls Locate and reconnects. It does not retry a write with an unknown
// outcome; if that write was applied, its number remains unclaimed.
type Writer struct {
	Key   string
	Every time.Duration // interval between the starts of two writes; 0 means no pause
	Try   time.Duration // timeout of one write
	// Password is sent first by every connection, unless empty.
	Password string
	// Locate returns the address to try after last has failed. last is "" on the first call.
	Locate func(ctx context.Context, last string) (string, error)
	// Moved, if not nil, signals a new leader, as Sentinel announces it to its clients. The writer
	// then calls Locate before its next write.
	Moved <-chan struct{}
}

// pauseAfterFailure prevents a busy loop. It is part of every measured gap, for every system.
const pauseAfterFailure = 2 * time.Millisecond

// Run writes until ctx is done and records the replies in rec.
func (w Writer) Run(ctx context.Context, rec *Recorder) error {
	var conn *respclient.Conn
	defer func() {
		if conn != nil {
			conn.Close()
		}
	}()
	command := respclient.AppendCommand(nil, "INCR", w.Key)
	var addr string
	for ctx.Err() == nil {
		start := time.Now()
		if conn != nil && received(w.Moved) {
			conn.Close()
			conn = nil
		}
		number, err := w.writeOnce(ctx, &conn, &addr, command)
		if err != nil {
			rec.Fail(errorKind(err))
			testkit.Sleep(ctx, pauseAfterFailure)
			continue
		}
		if err := rec.Ack(number); err != nil {
			return err
		}
		if rest := w.Every - time.Since(start); rest > 0 {
			testkit.Sleep(ctx, rest)
		}
	}
	return nil
}

// received reports whether a signal is pending, without waiting for one.
func received(moved <-chan struct{}) bool {
	select {
	case <-moved:
		return true
	default:
		return false
	}
}

// writeOnce sends one write; after an error conn is closed and nil.
func (w Writer) writeOnce(ctx context.Context, conn **respclient.Conn, addr *string, command []byte) (int64, error) {
	// The end of the run does not cancel the write, because a pending reply still counts.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), w.Try)
	defer cancel()
	if *conn == nil {
		next, err := w.Locate(ctx, *addr)
		if err != nil {
			return 0, fmt.Errorf("locate: %w", err)
		}
		*addr = next
		if *conn, err = respclient.Dial(ctx, next); err != nil {
			*conn = nil
			return 0, fmt.Errorf("connect: %w", err)
		}
		if err := w.login(*conn); err != nil {
			(*conn).Close()
			*conn = nil
			return 0, err
		}
	}
	number, err := increment(*conn, command, time.Now().Add(w.Try))
	if err != nil {
		(*conn).Close()
		*conn = nil
	}
	return number, err
}

func (w Writer) login(c *respclient.Conn) error {
	if w.Password == "" {
		return nil
	}
	if err := c.SetDeadline(time.Now().Add(w.Try)); err != nil {
		return err
	}
	if _, err := c.Call("AUTH", w.Password); err != nil {
		return fmt.Errorf("log in: %w", err)
	}
	return nil
}

func increment(c *respclient.Conn, command []byte, deadline time.Time) (int64, error) {
	if err := c.SetDeadline(deadline); err != nil {
		return 0, err
	}
	if err := c.Send(command); err != nil {
		return 0, fmt.Errorf("send: %w", err)
	}
	number, err := c.ReadInt()
	if err != nil {
		return 0, fmt.Errorf("read reply: %w", err)
	}
	return number, nil
}

// InTurn returns a Locate that cycles through the given addresses.
func InTurn(addrs []string) func(ctx context.Context, last string) (string, error) {
	return func(_ context.Context, last string) (string, error) {
		for i, addr := range addrs {
			if addr == last {
				return addrs[(i+1)%len(addrs)], nil
			}
		}
		return addrs[0], nil
	}
}
