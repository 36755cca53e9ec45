package migrate

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strconv"
	"strings"
	"sync"
	"time"

	"pingd/kv/backoff"
	"pingd/kv/engine"
	"pingd/kv/resp"
)

// migrationState is the replicated state of a migration. The engine stores it as JSON in
// keyspace.Source.State, so the field names must not change.
type migrationState struct {
	URL    string `json:"url"`
	Skip   bool   `json:"skip,omitempty"`   // see Options.Skip
	Switch bool   `json:"switch,omitempty"` // a switch has been requested
	Until  int64  `json:"until,omitempty"`  // during a switch, the offset of the source's last write

	ID     string `json:"id,omitempty"`     // the source's replication ID; empty if a snapshot is needed
	Offset int64  `json:"offset,omitempty"` // the replication offset of the last applied command
	DB     uint8  `json:"db,omitempty"`     // the database that the stream has selected at Offset
	// Parts counts the log entries of the snapshot that is loading. It is 0 at other times.
	Parts int `json:"parts,omitempty"`

	Progress
}

// Progress is the part of a migration's state that exists only to inform operators.
type Progress struct {
	Addr      string `json:"addr,omitempty"`       // the address of the source, after any Sentinel lookup
	LinkUp    bool   `json:"link"`                 // the leader is connected to the source
	Size      int64  `json:"size,omitempty"`       // the size of the snapshot that is loading, in bytes
	Loaded    int64  `json:"loaded,omitempty"`     // the bytes of the snapshot loaded so far
	Behind    int64  `json:"behind"`               // the bytes received but not yet applied
	BehindMS  int64  `json:"behind_ms"`            // the age of the oldest of those bytes
	Contact   int64  `json:"contact"`              // when the progress was measured, in Unix milliseconds
	Halted    bool   `json:"halted,omitempty"`     // there are no more retries until an operator acts
	Problem   string `json:"problem,omitempty"`    // the latest error
	Failed    int    `json:"failed,omitempty"`     // the number of replicated commands that failed in the store
	FirstFail string `json:"first_fail,omitempty"` // the error of the first failed command
	Skipped   int    `json:"skipped,omitempty"`    // the number of unsupported commands that were left out
}

// Store is the part of the replicated store that a Migrator uses.
type Store interface {
	Do(ctx context.Context, cmds []engine.Command, out *engine.Replies) error
	Engine() *engine.Engine
	IsLeader() bool
}

// Config configures a Migrator. Store, Logger and Publish are required.
type Config struct {
	Store  Store
	Dir    string // for temporary files
	Logger *slog.Logger
	Dial   DialFunc // connects to the source; default: TCP

	// Publish delivers a message from the source to the subscribers on all nodes. shard is set for
	// SPUBLISH.
	Publish func(ctx context.Context, channel, payload []byte, shard bool) (receivers int64, err error)
}

// New returns a Migrator. The caller must call Run, and must report changes of the state and the
// leadership by calling Changed.
func New(cfg Config) *Migrator {
	if cfg.Dial == nil {
		cfg.Dial = new(net.Dialer).DialContext
	}
	return &Migrator{cfg: cfg, wake: make(chan struct{}, 1)}
}

// A Migrator runs the migration while its node is the leader. Start, Switch and Stop work on any
// node. It is safe for concurrent use.
type Migrator struct {
	cfg  Config
	wake chan struct{} // makes Run read the state again; capacity 1

	mu     sync.Mutex
	cancel context.CancelFunc // ends the current session; nil before the first session
}

// Changed must be called whenever the stored state of the migration changes, and whenever this node
// gains or loses the leadership. It does not block.
func (m *Migrator) Changed() {
	if m.cfg.Store.Engine().Source().State == "" || !m.cfg.Store.IsLeader() {
		m.mu.Lock()
		if m.cancel != nil {
			m.cancel()
		}
		m.mu.Unlock()
	}
	select {
	case m.wake <- struct{}{}:
	default:
	}
}

// readState returns the stored state. It returns false if no migration is in progress.
func readState(e *engine.Engine) (st migrationState, ok bool) {
	text := e.Source().State
	if text == "" {
		return st, false
	}
	if err := json.Unmarshal([]byte(text), &st); err != nil { // perhaps written by a later release
		st.Halted, st.Problem = true, err.Error()
	}
	return st, true
}

// The delay between two sessions grows from minRetryDelay to maxRetryDelay. After a session that
// has lasted for stableAfter, the next one starts at once.
const (
	minRetryDelay = 100 * time.Millisecond
	maxRetryDelay = 5 * time.Second
	stableAfter   = time.Minute
)

// Run starts one session after another for as long as a migration is in progress and this node is
// the leader. It returns when ctx is done.
func (m *Migrator) Run(ctx context.Context) {
	var delay time.Duration
	for ctx.Err() == nil {
		st, ok := readState(m.cfg.Store.Engine())
		if !ok || st.Halted || !m.cfg.Store.IsLeader() {
			delay = 0
			select {
			case <-ctx.Done():
			case <-m.wake:
			}
			continue
		}
		sessionCtx, cancel := context.WithCancel(ctx)
		m.mu.Lock()
		m.cancel = cancel
		m.mu.Unlock()
		began := time.Now()
		s := &session{cfg: m.cfg, state: st, version: m.cfg.Store.Engine().Source().Version}
		err := s.run(sessionCtx)
		if sessionCtx.Err() == nil && err != nil && !errors.Is(err, errSuperseded) {
			s.recordFailure(sessionCtx, err)
			delay = min(2*delay+minRetryDelay, maxRetryDelay)
			if time.Since(began) > stableAfter {
				delay = 0
			}
			backoff.Sleep(sessionCtx, delay)
		}
		cancel()
	}
}

// Options are the options of PINGD FOLLOW.
type Options struct {
	Replace bool // start even if the cluster has keys, which will be deleted
	Skip    bool // leave out the keys and commands that the store does not support
}

// Start checks that the server at url can be a source, and starts the migration. If a migration is
// already in progress, Start changes its URL and options but keeps its position.
func (m *Migrator) Start(ctx context.Context, url string, opts Options) error {
	from, err := parseSource(url)
	if err != nil {
		return err
	}
	conn, err := from.dial(ctx, m.cfg.Dial)
	if err == nil {
		err = conn.checkIsMaster()
		_ = conn.Close()
	}
	if err != nil {
		if !strings.Contains(url, "://") && strings.Contains(err.Error(), "needs a password") {
			err = fmt.Errorf("%w: use PINGD FOLLOW with this URL instead of REPLICAOF", err)
		}
		return err
	}
	return m.updateState(ctx, func(st migrationState, ok bool) (*migrationState, error) {
		keys := 0
		for _, n := range m.cfg.Store.Engine().Stats().Keys {
			keys += n
		}
		if !ok && keys > 0 && !opts.Replace {
			return nil, fmt.Errorf("the cluster has %d keys, which the migration would delete: run FLUSHALL first, or use pingd restore --follow --replace", keys)
		}
		return &migrationState{URL: url, Skip: opts.Skip, ID: st.ID, Offset: st.Offset, DB: st.DB, Parts: st.Parts}, nil
	})
}

// Stop ends the migration immediately (REPLICAOF NO ONE). Writes that have not been applied yet are
// not copied.
func (m *Migrator) Stop(ctx context.Context) error {
	return m.updateState(ctx, func(migrationState, bool) (*migrationState, error) { return nil, nil })
}

// Switch requests the switch: the leader makes the source reject writes, and ends the migration
// once the store has applied all earlier writes. Switch does not wait for that.
func (m *Migrator) Switch(ctx context.Context) error {
	return m.updateState(ctx, func(st migrationState, ok bool) (*migrationState, error) {
		if !ok {
			return nil, errors.New("no migration is in progress")
		}
		if st.needsSnapshot() { // a switch starts a new session, which would have to load the snapshot again
			return nil, errors.New("the snapshot of the source is still loading: switch once INFO replication shows master_sync_in_progress:0")
		}
		st.Switch, st.Problem = true, ""
		return &st, nil
	})
}

// updateState replaces the stored state with the result of change, whose argument ok reports
// whether a migration is in progress. A nil result ends the migration. If the leader's session
// stores its progress in the meantime, updateState calls change again.
func (m *Migrator) updateState(ctx context.Context, change func(st migrationState, ok bool) (*migrationState, error)) error {
	for ctx.Err() == nil {
		version := m.cfg.Store.Engine().Source().Version
		st, ok := readState(m.cfg.Store.Engine())
		next, err := change(st, ok)
		if err != nil || (next == nil && !ok) {
			return err
		}
		var state []byte
		if next != nil {
			if state, err = json.Marshal(next); err != nil {
				return err
			}
		}
		follow := engine.Command{Proto: resp.RESP2, Args: [][]byte{[]byte("PINGD.FOLLOW"), strconv.AppendUint(nil, version, 10), state}}
		var out engine.Replies
		if err := m.cfg.Store.Do(ctx, []engine.Command{follow}, &out); err != nil {
			return err
		}
		switch reply := string(out.Buf); {
		case reply[0] == '*': // an array means success
			return nil
		case strings.HasPrefix(reply, "-OUTDATED"):
			// The state has changed since it was read. Try again.
		default:
			return errors.New(strings.TrimSpace(reply[1:]))
		}
	}
	return ctx.Err()
}

// Status describes a migration. Its JSON form is the reply to PINGD FOLLOW without arguments.
type Status struct {
	Source  string `json:"source,omitempty"` // the address without the password; empty if there is no migration
	Loading bool   `json:"loads,omitempty"`  // the snapshot has not been loaded completely
	Offset  int64  `json:"offset,omitempty"` // the replication offset of the last applied command
	Switch  bool   `json:"switch,omitempty"` // a switch is in progress
	Progress
}

// ReadStatus returns the status of the migration. It returns false if none is in progress.
func ReadStatus(e *engine.Engine) (Status, bool) {
	st, ok := readState(e)
	if !ok {
		return Status{}, false
	}
	return st.status(), true
}

// needsSnapshot reports whether the store has yet to load a complete snapshot of the source.
func (st *migrationState) needsSnapshot() bool { return st.ID == "" || st.Parts > 0 }

func (st *migrationState) status() Status {
	from, _ := parseSource(st.URL)
	return Status{Source: from.String(), Loading: st.needsSnapshot(), Offset: st.Offset, Switch: st.Switch, Progress: st.Progress}
}
