package migrate

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strconv"
	"strings"
	"sync"
	"time"
)

const (
	// silenceTimeout is how long the source may send nothing. Redis sends a PING every 10 seconds.
	silenceTimeout = 90 * time.Second
	// heartbeatInterval is how often an idle session acknowledges its offset and stores its progress.
	heartbeatInterval = time.Second
	// lagResolution is the precision with which arrival times are recorded.
	lagResolution = 100 * time.Millisecond

	// A write that the store rejects temporarily is retried every commitRetryDelay until
	// commitTimeout has passed.
	commitRetryDelay = 50 * time.Millisecond
	commitTimeout    = time.Minute
)

// errSuperseded means that another node or an operator's command has changed the stored state, so
// the session must not write any more.
var errSuperseded = errors.New("the migration was changed by another node or a command")

// haltError wraps an error that a retry cannot fix. The migration pauses until an operator acts.
type haltError struct{ error }

func (e haltError) Unwrap() error { return e.error }

// A session is one replication connection to the source, from the handshake until it fails or the
// migration ends.
type session struct {
	cfg     Config
	state   migrationState // the next commit stores it
	version uint64         // the version of the stored state that the next commit replaces
	conn    *sourceConn
	spool   *spool // buffers the replication stream in a file

	mu       sync.Mutex
	applied  int64     // a copy of state.Offset for sendAcks
	received int64     // the replication offset up to which the spool has been filled
	arrivals []arrival // for the bytes between applied and received, oldest first
}

// arrival records when the replication stream up to endOffset was received.
type arrival struct {
	endOffset int64
	at        time.Time
}

func (s *session) logger() *slog.Logger {
	return s.cfg.Logger.With("source", s.source().String())
}

func (s *session) source() source {
	from, _ := parseSource(s.state.URL) // Start has validated the URL
	return from
}

// recordFailure logs why the session ended and stores the reason, so that every node can report it.
func (s *session) recordFailure(ctx context.Context, err error) {
	text := err.Error()
	if s.state.Problem != text {
		s.logger().Warn("migration from Redis was interrupted", "err", text, "offset", s.state.Offset)
	}
	st, ok := readState(s.cfg.Store.Engine())
	if !ok {
		return
	}
	s.state = st
	s.version = s.cfg.Store.Engine().Source().Version
	s.state.LinkUp = false
	s.state.Problem = text
	s.state.Halted = errors.As(err, new(haltError))
	_ = s.commit(ctx, nil) // if this fails, the next session will run into the same problem
}

// run connects to the source and replicates from it until an error occurs or the migration ends. A
// snapshot is first received into a file. While that file is being loaded, the replication stream
// that follows it accumulates in the spool, from which it is applied afterwards.
func (s *session) run(ctx context.Context) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	from := s.source()
	conn, err := from.dial(ctx, s.cfg.Dial)
	if err != nil {
		return err
	}
	defer conn.Close()
	if err := conn.checkIsMaster(); err != nil {
		return err
	}
	s.conn = conn
	if _, err := conn.call("REPLCONF", "capa", "eof", "capa", "psync2"); err != nil {
		return fmt.Errorf("%s does not accept replicas: %w", conn.addr, err)
	}
	// Valkey 9 sends hashes with expiring fields only to replicas that announce a version that
	// supports them. Other servers reply with an error, which is harmless.
	_, _ = conn.call("REPLCONF", "version", "9.0.0")
	full, err := s.requestSync()
	if err != nil {
		return err
	}
	if s.spool, err = newSpool(s.cfg.Dir); err != nil {
		return err
	}
	defer s.spool.file.Close()
	snapshot, err := newTempFile(s.cfg.Dir)
	if err != nil {
		return err
	}
	defer snapshot.Close()
	s.applied, s.received = s.state.Offset, s.state.Offset
	s.state.Progress = Progress{Addr: conn.addr, LinkUp: true, Failed: s.state.Failed, FirstFail: s.state.FirstFail, Skipped: s.state.Skipped}
	var background sync.WaitGroup
	defer background.Wait()
	defer conn.Close() // runs before Wait, and unblocks the goroutines
	defer stop()
	if full {
		if err := s.receiveSnapshot(snapshot); err != nil {
			return fmt.Errorf("receive the snapshot of %s: %w", conn.addr, err)
		}
	}
	background.Go(func() { s.spool.closeWithError(s.fillSpool()) })
	background.Go(func() { s.sendAcks(ctx) })
	if full {
		if err := s.loadSnapshot(ctx, snapshot); err != nil {
			return err
		}
	}
	if s.state.Switch {
		s.stopSourceWrites(ctx)
	}
	return s.applyStream(ctx)
}

// requestSync sends PSYNC. It asks to continue after the stored offset if a snapshot has been
// loaded completely. The result reports whether the source will send a new snapshot first.
func (s *session) requestSync() (full bool, err error) {
	canResume := !s.state.needsSnapshot()
	id, from := "?", int64(-1) // asks for a snapshot
	if canResume {
		id, from = s.state.ID, s.state.Offset+1
	}
	if err := s.conn.send("PSYNC", id, itoa(from)); err != nil {
		return false, err
	}
	line, err := s.conn.readNonEmptyLine()
	if err != nil {
		return false, err
	}
	words := strings.Fields(line)
	switch {
	case len(words) == 3 && words[0] == "+FULLRESYNC":
		if canResume {
			s.logger().Warn("the source's replication backlog no longer covers the interruption; copying all data again" +
				" (increase repl-backlog-size on the source to avoid this)")
		}
		s.state.ID = words[1]
		s.state.DB, s.state.Until = 0, 0
		if s.state.Offset, err = strconv.ParseInt(words[2], 10, 64); err != nil {
			return false, fmt.Errorf("invalid reply to PSYNC from %s: %q", s.conn.addr, line)
		}
		return true, nil
	case len(words) > 0 && words[0] == "+CONTINUE":
		if len(words) > 1 { // the source has a new replication ID, for example after a failover
			s.state.ID = words[1]
		}
		return false, nil
	}
	return false, fmt.Errorf("%s rejected PSYNC: %s", s.conn.addr, strings.TrimPrefix(line, "-"))
}

// deadlineReader reads from the source and fails if nothing arrives for silenceTimeout.
type deadlineReader struct{ *sourceConn }

func (r deadlineReader) Read(p []byte) (int, error) {
	if r.in.Buffered() == 0 {
		if err := r.SetReadDeadline(time.Now().Add(silenceTimeout)); err != nil {
			return 0, err
		}
	}
	return r.in.Read(p)
}

// fillSpool copies the replication stream to the spool until the connection fails.
func (s *session) fillSpool() error {
	buf := make([]byte, 64<<10)
	for {
		n, err := deadlineReader{s.conn}.Read(buf)
		if n > 0 {
			if _, err := s.spool.Write(buf[:n]); err != nil {
				return err
			}
			s.recordArrival(n)
		}
		if errors.Is(err, io.EOF) {
			return fmt.Errorf("%s closed the connection", s.conn.addr)
		}
		if err != nil {
			return err
		}
	}
}

// recordArrival notes that n more bytes of the replication stream have arrived.
func (s *session) recordArrival(n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.received += int64(n)
	now := time.Now()
	if last := len(s.arrivals) - 1; last >= 0 && now.Sub(s.arrivals[last].at) < lagResolution {
		s.arrivals[last].endOffset = s.received
		return
	}
	s.arrivals = append(s.arrivals, arrival{endOffset: s.received, at: now})
}

// sendAcks reports the applied offset to the source at regular intervals, as a Redis replica does.
// The source disconnects a replica that stays silent.
func (s *session) sendAcks(ctx context.Context) {
	tick := time.NewTicker(heartbeatInterval)
	defer tick.Stop()
	for {
		if s.conn.send("REPLCONF", "ACK", itoa(s.appliedOffset())) != nil {
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// updateLag records in the state how far the store lags behind the stream received so far.
func (s *session) updateLag() {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	s.applied = s.state.Offset
	for len(s.arrivals) > 0 && s.arrivals[0].endOffset <= s.applied {
		s.arrivals = s.arrivals[1:]
	}
	s.state.Contact = now.UnixMilli()
	s.state.Behind = s.received - s.applied
	s.state.BehindMS = 0
	if len(s.arrivals) > 0 {
		s.state.BehindMS = now.Sub(s.arrivals[0].at).Milliseconds()
	}
}

func (s *session) appliedOffset() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.applied
}

// stopSourceWrites begins the switch, which moves the applications from the source to this store.
// It makes the source reject writes, and records the offset of the source's last write in
// state.Until. If the source cannot be made to reject writes, the switch is cancelled and
// replication continues.
func (s *session) stopSourceWrites(ctx context.Context) {
	lastOffset, err := s.source().rejectWrites(ctx, s.cfg.Dial)
	if err != nil {
		s.state.Switch = false
		s.state.Problem = fmt.Sprintf("could not make %s reject writes (%s): stop the applications that write to it,"+
			" wait until the lag is zero, then run REPLICAOF NO ONE", s.conn.addr, err)
		return
	}
	s.state.Until = lastOffset
}

func itoa(n int64) string { return strconv.FormatInt(n, 10) }
