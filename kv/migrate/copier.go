package migrate

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"pingd/kv/backup"
	"pingd/kv/engine"
	"pingd/kv/replica"
	"pingd/kv/spec"
)

const (
	// sourceSilence is how long the other server may send nothing. It sends a PING every 10 s.
	sourceSilence = 90 * time.Second
	followBatch   = 1 << 20 // bytes of commands in one log entry
	followMost    = 4096    // commands in one log entry
	followTick    = time.Second
	followRetry   = 5 * time.Second // longest pause between attempts
)

// errSuperseded means that the state of the copy was changed by another node or a command.
var errSuperseded = errors.New("the copy was changed meanwhile")

// haltError ends the attempts: the next one would fail too.
type haltError struct{ error }

func (e haltError) Unwrap() error { return e.error }

// copier is one connection to the other server.
type copier struct {
	cfg     Config
	st      followState
	version uint64 // of the state in the log
	conn    *sourceConn
	spool   *spool

	mu       sync.Mutex
	applied  int64 // st.Offset for the goroutine that acknowledges
	received int64
	arrivals []arrival // of bytes that are not applied, oldest first
}

type arrival struct {
	to int64
	at time.Time
}

func (a *copier) log() interface {
	Info(string, ...any)
	Warn(string, ...any)
} {
	return a.cfg.Logger.With("source", a.source().String())
}

func (a *copier) source() source {
	s, _ := parseSource(a.st.URL) // it was checked before it came into the log
	return s
}

// report stores why an attempt failed.
func (a *copier) report(ctx context.Context, err error) {
	text := err.Error()
	if a.st.Problem != text {
		a.log().Warn("copying the other server was interrupted", "err", text, "offset", a.st.Offset)
	}
	st, ok := readState(a.cfg.Store.Engine())
	if !ok {
		return
	}
	a.st, a.version = st, a.cfg.Store.Engine().Source().Version
	a.st.Link, a.st.Problem = false, text
	a.st.Halted = errors.As(err, new(haltError))
	_ = a.write(ctx, nil) // the next attempt finds the same
}

// run connects and copies until something fails or the copy ends.
func (a *copier) run(ctx context.Context) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	from := a.source()
	conn, err := from.dial(ctx, a.cfg.Dial)
	if err != nil {
		return err
	}
	defer conn.Close()
	if err := conn.masterOnly(); err != nil {
		return err
	}
	a.conn = conn
	if _, err := conn.ask("REPLCONF", "capa", "eof", "capa", "psync2"); err != nil {
		return fmt.Errorf("%s refuses replicas: %w", conn.addr, err)
	}
	// Valkey 9 writes a hash with expiring fields only for replicas that say that they know them. Others
	// answer with an error.
	_, _ = conn.ask("REPLCONF", "version", "9.0.0")
	full, err := a.sync()
	if err != nil {
		return err
	}
	if a.spool, err = newSpool(a.cfg.Dir); err != nil {
		return err
	}
	defer a.spool.file.Close()
	body, err := newTemp(a.cfg.Dir)
	if err != nil {
		return err
	}
	defer body.Close()
	a.applied, a.received = a.st.Offset, a.st.Offset
	a.st.Progress = Progress{Addr: conn.addr, Link: true, Failed: a.st.Failed, FirstFail: a.st.FirstFail, Skipped: a.st.Skipped}
	var done sync.WaitGroup
	defer done.Wait()
	defer conn.Close() // before: it ends the goroutines
	defer stop()
	if full {
		if err := a.receive(body); err != nil {
			return fmt.Errorf("the snapshot of %s did not arrive whole: %w", conn.addr, err)
		}
	}
	done.Go(func() { a.spool.end(a.fill()) })
	done.Go(func() { a.acknowledge(ctx) })
	if full {
		if err := a.load(ctx, body); err != nil {
			return err
		}
	}
	if a.st.Switch {
		if err := a.stopWrites(ctx); err != nil {
			return err
		}
	}
	return a.apply(ctx)
}

// sync asks for the writes behind the stored position, or for everything: then full is set.
func (a *copier) sync() (full bool, err error) {
	id, from := "?", int64(-1)
	if a.st.ID != "" && a.st.Parts == 0 {
		id, from = a.st.ID, a.st.Offset+1
	}
	if err := a.conn.send("PSYNC", id, itoa(from)); err != nil {
		return false, err
	}
	line, err := a.conn.lineAfterBlanks()
	if err != nil {
		return false, err
	}
	words := strings.Fields(line)
	switch {
	case len(words) == 3 && words[0] == "+FULLRESYNC":
		if a.st.ID != "" && a.st.Parts == 0 {
			a.log().Warn("the other server has no more of the writes since the connection broke: everything is copied again" +
				" (a larger repl-backlog-size there avoids that)")
		}
		a.st.ID, a.st.DB, a.st.Until = words[1], 0, 0
		if a.st.Offset, err = strconv.ParseInt(words[2], 10, 64); err != nil {
			return false, fmt.Errorf("%s sent %q", a.conn.addr, line)
		}
		return true, nil
	case len(words) > 0 && words[0] == "+CONTINUE":
		if len(words) > 1 { // another history that begins with this one
			a.st.ID = words[1]
		}
		return false, nil
	}
	return false, fmt.Errorf("%s does not send its data: %s", a.conn.addr, strings.TrimPrefix(line, "-"))
}

// receive reads the snapshot.
func (a *copier) receive(body *os.File) error {
	line, err := a.conn.lineAfterBlanks()
	if err != nil {
		return err
	}
	in := deadlineReader{a.conn}
	if mark, ok := strings.CutPrefix(line, "$EOF:"); ok {
		_, err = io.Copy(body, &markReader{r: in, mark: []byte(mark)})
		return err
	}
	n, err := strconv.ParseInt(strings.TrimPrefix(line, "$"), 10, 64)
	if err != nil || n < 0 {
		return errors.New(strings.TrimPrefix(line, "-"))
	}
	_, err = io.CopyN(body, in, n)
	return err
}

// deadlineReader reads from the connection and gives up after sourceSilence.
type deadlineReader struct{ *sourceConn }

func (r deadlineReader) Read(p []byte) (int, error) {
	if r.in.Buffered() == 0 {
		if err := r.SetReadDeadline(time.Now().Add(sourceSilence)); err != nil {
			return 0, err
		}
	}
	return r.in.Read(p)
}

// fill moves what the server sends to the spool.
func (a *copier) fill() error {
	buf := make([]byte, 64<<10)
	for {
		n, err := deadlineReader{a.conn}.Read(buf)
		if n > 0 {
			if _, err := a.spool.Write(buf[:n]); err != nil {
				return err
			}
			a.arrived(n)
		}
		if errors.Is(err, io.EOF) {
			return fmt.Errorf("%s closed the connection", a.conn.addr)
		}
		if err != nil {
			return err
		}
	}
}

func (a *copier) arrived(n int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.received += int64(n)
	now := time.Now()
	if last := len(a.arrivals) - 1; last >= 0 && now.Sub(a.arrivals[last].at) < 100*time.Millisecond {
		a.arrivals[last].to = a.received
		return
	}
	a.arrivals = append(a.arrivals, arrival{a.received, now})
}

// acknowledge tells the server every second how far the cluster is.
func (a *copier) acknowledge(ctx context.Context) {
	tick := time.NewTicker(followTick)
	defer tick.Stop()
	for {
		if a.conn.send("REPLCONF", "ACK", itoa(a.acknowledged())) != nil {
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// followed is a command of the other server.
type followed struct {
	db    uint8
	words [][]byte
}

// write applies commands and stores the state behind them, as one step.
func (a *copier) write(ctx context.Context, cmds []followed) error {
	state, err := json.Marshal(a.st)
	if err != nil {
		return err
	}
	return a.writeState(ctx, string(state), cmds)
}

func (a *copier) writeState(ctx context.Context, state string, cmds []followed) error {
	words := [][]byte{[]byte("PINGD.FOLLOW"), strconv.AppendUint(nil, a.version, 10), []byte(state)}
	for _, c := range cmds {
		words = append(words, strconv.AppendUint(nil, uint64(c.db), 10), strconv.AppendInt(nil, int64(len(c.words)), 10))
		words = append(words, c.words...)
	}
	until := time.Now().Add(time.Minute)
	for {
		var out engine.Replies
		err := a.cfg.Store.Do(ctx, []engine.Command{{Proto: 2, Args: words}}, &out)
		reply := string(out.Buf)
		now := a.cfg.Store.Engine().Source()
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case err == nil && reply[0] == '*':
			a.version++
			return a.noteFailures(reply)
		case strings.HasPrefix(reply, "-OUTDATED"):
			if now.State != state || now.Version != a.version+1 {
				return errSuperseded
			}
			a.version++ // an attempt without an answer did it
			return nil
		case err == nil && !strings.HasPrefix(reply, "-OOM"):
			return haltError{errors.New(strings.TrimSpace(reply[1:]))}
		case err == nil:
			err = errors.New("the cluster has reached its limit for memory (--store-maxmemory): raise it, or remove keys at the other server")
		case errors.Is(err, replica.ErrTooLarge), errors.Is(err, replica.ErrLevel):
			return haltError{err}
		}
		if time.Now().After(until) {
			return err
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(50 * time.Millisecond):
		}
	}
}

// noteFailures counts the errors in a reply of PINGD.FOLLOW.
func (a *copier) noteFailures(reply string) error {
	lines := strings.SplitN(reply, "\r\n", 4)
	n, err := strconv.Atoi(strings.TrimPrefix(lines[1], ":"))
	if err != nil || n == 0 {
		return err
	}
	if a.st.Failed == 0 {
		a.st.FirstFail = strings.TrimSpace(lines[3])
	}
	a.st.Failed += n
	a.log().Warn("a command of the other server had an error here", "errors", n, "first", strings.TrimSpace(lines[3]))
	return nil
}

// load replaces the data by the snapshot. It reads it to its end before.
func (a *copier) load(ctx context.Context, body *os.File) error {
	if _, err := body.Seek(0, io.SeekStart); err != nil {
		return err
	}
	report, err := backup.Verify(body, nil)
	if err != nil {
		return haltError{fmt.Errorf("the snapshot of %s cannot be read: %w", a.conn.addr, err)}
	}
	if list := report.UnsupportedList(); len(list) > 0 && !a.st.Skip {
		return haltError{fmt.Errorf("%s has what the store does not support: %s; nothing was changed", a.conn.addr, strings.Join(list, ", "))}
	}
	if report.TooLarge != "" {
		return haltError{fmt.Errorf("key %s has an element of more than 15 MiB, which no command can carry; nothing was changed", report.TooLarge)}
	}
	if _, err := body.Seek(0, io.SeekStart); err != nil {
		return err
	}
	a.log().Info("loading the data of the other server", "keys", report.Keys, "bytes", report.Bytes)
	a.st.Parts, a.st.Failed, a.st.FirstFail, a.st.Size = 1, 0, "", report.Bytes
	if err := a.write(ctx, []followed{{0, commandOf("FLUSHALL")}, {0, commandOf("FUNCTION", "FLUSH")}}); err != nil {
		return err
	}
	for _, source := range report.Libraries {
		if err := a.write(ctx, []followed{{0, commandOf("FUNCTION", "LOAD", source)}}); err != nil {
			return err
		}
	}
	err = backup.Load(body, nil, func(payload []byte, _ bool) error {
		a.st.Parts++
		if a.st.Loaded, err = body.Seek(0, io.SeekCurrent); err != nil {
			return err
		}
		a.measure()
		return a.write(ctx, []followed{{0, [][]byte{[]byte("PINGD.LOAD"), payload}}})
	})
	if err != nil {
		return err
	}
	a.st.Parts, a.st.Size, a.st.Loaded = 0, 0, 0
	a.log().Info("the data of the other server is loaded; its writes follow")
	return a.write(ctx, nil)
}

func commandOf(list ...string) [][]byte {
	args := make([][]byte, len(list))
	for i, s := range list {
		args[i] = []byte(s)
	}
	return args
}

// measure updates how far the cluster is behind.
func (a *copier) measure() {
	a.mu.Lock()
	defer a.mu.Unlock()
	now := time.Now()
	a.applied = a.st.Offset
	for len(a.arrivals) > 0 && a.arrivals[0].to <= a.applied {
		a.arrivals = a.arrivals[1:]
	}
	a.st.Behind, a.st.BehindMS, a.st.Contact = a.received-a.applied, 0, now.UnixMilli()
	if len(a.arrivals) > 0 {
		a.st.BehindMS = now.Sub(a.arrivals[0].at).Milliseconds()
	}
}

// maxFollowed is how many bytes the commands of one log entry may have.
const maxFollowed = replica.MaxCommand - 1<<20

// applier collects the commands that the server sends into log entries.
type applier struct {
	*copier
	commands *backup.Commands
	start    int64 // offset of their first byte
	done     int64 // bytes of them that the batch, and what was applied before, have
	batch    []followed
	size     int
	messages [][][]byte // PUBLISH
	inMulti  bool
}

// apply applies the commands that the server sends until something fails or the switch is complete.
func (a *copier) apply(ctx context.Context) error {
	p := &applier{copier: a, commands: backup.NewCommands(a.spool, maxFollowed), start: a.st.Offset}
	if err := p.flush(ctx); err != nil { // the link is up
		return err
	}
	for a.cfg.Store.Engine().Source().State != "" {
		if !p.commands.Buffered() && !a.spool.await(followTick) {
			if err := p.flush(ctx); err != nil { // others see that the link is up
				return err
			}
			continue
		}
		words, err := p.commands.Next()
		if errors.Is(err, backup.ErrLargeCommand) { // the snapshot has its value in parts
			a.st.ID = ""
			return errors.Join(err, a.write(ctx, nil))
		}
		if err == nil {
			err = p.take(ctx, words)
		}
		if err != nil {
			return errors.Join(err, p.flush(ctx))
		}
		p.done = p.commands.Offset()
		full := p.size >= followBatch || len(p.batch) >= followMost
		if !p.inMulti && (full || !p.commands.Buffered() && !a.spool.await(0)) {
			if err := p.flush(ctx); err != nil {
				return err
			}
		}
	}
	return nil
}

// take handles one command.
func (p *applier) take(ctx context.Context, words [][]byte) error {
	switch strings.ToUpper(string(words[0])) {
	case "PING":
		return nil
	case "MULTI":
		p.inMulti = true
		return nil
	case "EXEC", "DISCARD":
		p.inMulti = false
		return nil
	case "REPLCONF":
		return p.conn.send("REPLCONF", "ACK", itoa(p.acknowledged()))
	case "PUBLISH", "SPUBLISH":
		if len(words) == 3 {
			p.messages = append(p.messages, words)
		}
		return nil
	case "SELECT":
		db, err := strconv.ParseUint(string(words[len(words)-1]), 10, 8)
		if err != nil || db >= engine.Databases {
			return haltError{fmt.Errorf("%s has keys in database %s; the store has 0 to %d", p.conn.addr, words[len(words)-1], engine.Databases-1)}
		}
		p.st.DB = uint8(db)
		return nil
	}
	if !engine.Follows(words) {
		if !p.st.Skip {
			return haltError{fmt.Errorf("%s was sent %s, which the store does not know; nothing behind it was copied", p.conn.addr, commandName(words))}
		}
		p.st.Skipped++
		return nil
	}
	size := 0
	for _, w := range words {
		size += len(w) + 8
	}
	if p.size+size > maxFollowed { // a transaction of this size is seen in parts
		if err := p.flush(ctx); err != nil {
			return err
		}
	}
	p.batch, p.size = append(p.batch, followed{p.st.DB, words}), p.size+size
	return nil
}

// flush applies the batch.
func (p *applier) flush(ctx context.Context) error {
	p.st.Offset = p.start + p.done
	p.measure()
	batch, messages := p.batch, p.messages
	p.batch, p.messages, p.size = nil, nil, 0
	if p.st.Switch && p.st.Offset >= p.st.Until {
		err := p.writeState(ctx, "", batch)
		if err == nil {
			p.log().Info("the cluster has all writes of the other server, and takes the next ones itself")
		}
		return err
	}
	if err := p.write(ctx, batch); err != nil {
		return err
	}
	for _, m := range messages {
		_, _ = p.cfg.Store.Publish(ctx, m[1], m[2]) // there may be no subscriber
	}
	return nil
}

func (a *copier) acknowledged() int64 {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.applied
}

// stopWrites makes the server refuse writes, and notes the offset of its last one. If it does not
// obey, the copy goes on.
func (a *copier) stopWrites(ctx context.Context) error {
	err := func() error {
		c, err := a.source().dial(ctx, a.cfg.Dial)
		if err != nil {
			return err
		}
		defer c.Close()
		for _, words := range [][]string{
			{"CONFIG", "SET", "min-replicas-max-lag", "10"}, {"CONFIG", "SET", "min-replicas-to-write", "1000000"},
		} {
			if _, err := c.ask(words...); err != nil {
				return err
			}
		}
		info, err := c.ask("INFO", "replication")
		if err != nil {
			return err
		}
		_, rest, _ := strings.Cut(strings.Join(info, ""), "master_repl_offset:")
		text, _, _ := strings.Cut(rest, "\r\n")
		a.st.Until, err = strconv.ParseInt(text, 10, 64)
		return err
	}()
	if err != nil {
		a.st.Switch = false
		a.st.Problem = fmt.Sprintf("%s could not be told to refuse writes (%s): stop what writes there, wait until nothing is behind, then REPLICAOF NO ONE", a.conn.addr, err)
	}
	return nil
}

// commandName returns the name of a command, and of its subcommand if it has any.
func commandName(words [][]byte) string {
	name := string(words[0])
	if spec.Container(words) != nil && len(words) > 1 {
		name += " " + string(words[1])
	}
	return strconv.Quote(name)
}

func itoa(n int64) string { return strconv.FormatInt(n, 10) }
