package client

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"pingd/kv/resp"
	"pingd/kv/socket"
)

// Timeouts for the connection that carries a backup.
const (
	backupDialTimeout = 2 * time.Second
	// backupStartTimeout limits the wait for the first byte. The node first takes a snapshot and
	// verifies it.
	backupStartTimeout = 5 * time.Minute
	// backupReadTimeout limits each later read.
	backupReadTimeout = time.Minute
)

// Backup requests a backup (PINGD BACKUP) from the first node in Config.Addrs that responds, and
// returns it as a stream in the format of package backup. If stale is set, the node sends its own
// data even if there is no leader. The caller must close the stream; cancelling ctx aborts it. The
// error is ErrAuth, ErrUnavailable or a *ReplyError.
func (c *Client) Backup(ctx context.Context, stale bool) (io.ReadCloser, error) {
	c.resolveSeeds(ctx)
	c.mu.Lock()
	seeds := make([]*node, len(c.seeds))
	for i, addr := range c.seeds {
		seeds[i] = c.nodeAt(addr)
	}
	c.mu.Unlock()
	if len(seeds) > 1 {
		// Find a responsive node first. A frozen node would accept the connection and then use up
		// all of backupStartTimeout.
		ping := call{client: c, args: []any{"PING"}, idempotent: true, nodes: seeds, probe: true}
		if !stale {
			// A node that knows the leader is preferred, because only a stale backup works without
			// a leader.
			ping.args, ping.prefer = []any{"PINGD", "MEMBERS"}, listsLeader
		}
		if winner, _ := ping.run(ctx); winner != nil {
			seeds = moveToFront(seeds, winner.node)
		}
	}
	failure := CallError{Command: "BACKUP", kind: ErrUnavailable}
	for _, n := range seeds {
		addr := n.addr
		rc, err := c.backupFrom(ctx, addr, stale)
		var refused *ReplyError
		switch {
		case err == nil:
			return rc, nil
		case errors.Is(err, ErrAuth), errors.As(err, &refused), ctx.Err() != nil:
			return nil, err
		}
		failure.addFailure(addr, err)
	}
	return nil, &failure
}

func (c *Client) backupFrom(ctx context.Context, addr string, stale bool) (io.ReadCloser, error) {
	dialCtx, cancel := context.WithTimeout(ctx, backupDialTimeout)
	defer cancel()
	conn, err := c.dial(dialCtx, addr)
	if err != nil {
		return nil, err
	}
	s := &backupStream{conn: conn}
	s.stopCloseOnCancel = context.AfterFunc(ctx, func() { _ = socket.BelowTLS(conn).Close() })
	if err := s.request(c.cfg.Secrets, stale); err != nil {
		_ = s.Close()
		if ctx.Err() != nil {
			err = ctx.Err()
		}
		return nil, backupError(addr, len(c.cfg.Secrets) > 0, err)
	}
	return s, nil
}

// backupError converts an error reply of a node to an error of this package. A reply that means
// that the command did not run is returned unchanged, so that Backup tries the next node.
func backupError(addr string, secretGiven bool, err error) error {
	var reply resp.ReplyError
	if !errors.As(err, &reply) {
		return err
	}
	switch classifyReply(reply.Error()) {
	case authFailed:
		return authError(addr, secretGiven, err)
	case notRun:
		return err
	}
	return &ReplyError{Command: "BACKUP", err: err}
}

// backupStream reads a backup from a connection.
type backupStream struct {
	conn              net.Conn
	in                *bufio.Reader
	body              *resp.StreamReader
	stopCloseOnCancel func() bool
}

// request authenticates, sends PINGD BACKUP and reads the start of the reply.
func (s *backupStream) request(secrets []string, stale bool) error {
	if err := s.conn.SetDeadline(time.Now().Add(backupStartTimeout)); err != nil {
		return err
	}
	s.in = bufio.NewReaderSize(s.conn, 256<<10)
	if len(secrets) > 0 {
		err := login(secrets, func(secret string) error {
			if _, err := s.conn.Write(appendCommand(nil, "AUTH", secret)); err != nil {
				return err
			}
			_, err := resp.ReadLine(s.in)
			return err
		})
		if err != nil {
			return err
		}
	}
	request := []string{"PINGD", "BACKUP"}
	if stale {
		request = append(request, "STALE")
	}
	if _, err := s.conn.Write(appendCommand(nil, request...)); err != nil {
		return err
	}
	var err error
	s.body, err = resp.NewStreamReader(s.in)
	return err
}

func appendCommand(dst []byte, words ...string) []byte {
	dst = resp.AppendArray(dst, len(words))
	for _, w := range words {
		dst = resp.AppendBulkString(dst, w)
	}
	return dst
}

// Read returns the next bytes of the backup.
func (s *backupStream) Read(p []byte) (int, error) {
	if s.in.Buffered() == 0 {
		if err := s.conn.SetReadDeadline(time.Now().Add(backupReadTimeout)); err != nil {
			return 0, fmt.Errorf("read backup: %w", err)
		}
	}
	n, err := s.body.Read(p)
	if errors.Is(err, io.ErrUnexpectedEOF) {
		err = fmt.Errorf("the node stopped sending the backup (see its log for the reason): %w", err)
	}
	return n, err
}

// Close closes the connection.
func (s *backupStream) Close() error {
	s.stopCloseOnCancel()
	return s.conn.Close()
}
