// Package migrate copies a running Redis server into the store.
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

	"pingd/kv/engine"
)

// followState is the copy as the log has it: keyspace.Source.State.
type followState struct {
	URL    string `json:"url"`
	Skip   bool   `json:"skip,omitempty"`   // what the store does not support
	Switch bool   `json:"switch,omitempty"` // the other server is to take no more writes
	Until  int64  `json:"until,omitempty"`  // the last offset before the switch

	ID     string `json:"id,omitempty"`     // of the replication history; empty: nothing is copied yet
	Offset int64  `json:"offset,omitempty"` // of the last command that is applied
	DB     uint8  `json:"db,omitempty"`     // selected behind it
	Parts  int    `json:"parts,omitempty"`  // of the snapshot; 0 once all are loaded

	Progress
}

// Progress is what people see of it.
type Progress struct {
	Addr      string `json:"addr,omitempty"`   // of the server, as Sentinels named it
	Link      bool   `json:"link"`             // there is a connection
	Size      int64  `json:"size,omitempty"`   // of the snapshot, while it is loaded
	Loaded    int64  `json:"loaded,omitempty"` // of these bytes
	Behind    int64  `json:"behind"`           // bytes that have arrived and are not applied
	BehindMS  int64  `json:"behind_ms"`        // for how long the first of them has waited
	Contact   int64  `json:"contact"`          // Unix ms
	Halted    bool   `json:"halted,omitempty"` // until an operator acts
	Problem   string `json:"problem,omitempty"`
	Failed    int    `json:"failed,omitempty"` // commands that had an error here
	FirstFail string `json:"first_fail,omitempty"`
	Skipped   int    `json:"skipped,omitempty"` // commands that the store does not know
}

// Store is the part of the replicated store that a Migrator uses.
type Store interface {
	Do(ctx context.Context, cmds []engine.Command, out *engine.Replies) error
	Engine() *engine.Engine
	IsLeader() bool
	Publish(ctx context.Context, channel, payload []byte) (receivers int64, err error)
}

// Config configures a Migrator. Store and Logger are required.
type Config struct {
	Store  Store
	Dir    string // for temporary files
	Logger *slog.Logger
	Dial   DialFunc // connects to the source; default: TCP
}

// New returns a Migrator. The caller must call Run and Changed.
func New(cfg Config) *Migrator {
	if cfg.Dial == nil {
		cfg.Dial = new(net.Dialer).DialContext
	}
	return &Migrator{cfg: cfg, wake: make(chan struct{}, 1)}
}

// Migrator copies the data and the writes of another server while this node leads.
type Migrator struct {
	cfg  Config
	wake chan struct{} // has room for one

	mu     sync.Mutex
	cancel context.CancelFunc // of the present attempt
}

func (f *Migrator) notify() {
	select {
	case f.wake <- struct{}{}:
	default:
	}
}

// Changed is called after each change of the state in the log, and of the leader.
func (f *Migrator) Changed() {
	if f.cfg.Store.Engine().Source().State == "" || !f.cfg.Store.IsLeader() {
		f.mu.Lock()
		if f.cancel != nil {
			f.cancel()
		}
		f.mu.Unlock()
	}
	f.notify()
}

// readState returns the state of the copy; false if there is none.
func readState(e *engine.Engine) (st followState, ok bool) {
	text := e.Source().State
	if text == "" {
		return st, false
	}
	if err := json.Unmarshal([]byte(text), &st); err != nil { // of a later version
		st.Halted, st.Problem = true, err.Error()
	}
	return st, true
}

// Run copies until ctx ends.
func (f *Migrator) Run(ctx context.Context) {
	pause := time.Duration(0)
	for ctx.Err() == nil {
		st, ok := readState(f.cfg.Store.Engine())
		if !ok || st.Halted || !f.cfg.Store.IsLeader() {
			pause = 0
			select {
			case <-ctx.Done():
			case <-f.wake:
			}
			continue
		}
		one, cancel := context.WithCancel(ctx)
		f.mu.Lock()
		f.cancel = cancel
		f.mu.Unlock()
		began := time.Now()
		a := &copier{cfg: f.cfg, st: st, version: f.cfg.Store.Engine().Source().Version}
		err := a.run(one)
		if one.Err() == nil && err != nil && !errors.Is(err, errSuperseded) {
			a.report(one, err)
			if pause = min(2*pause+100*time.Millisecond, followRetry); time.Since(began) > time.Minute {
				pause = 0
			}
			select {
			case <-one.Done():
			case <-time.After(pause):
			}
		}
		cancel()
	}
}

// Options are the options of PINGD FOLLOW.
type Options struct {
	Replace bool // start although the cluster has keys, which the copy replaces
	Skip    bool // leave out the keys and commands that the store does not support
}

// Start begins to copy a server after it has answered.
func (f *Migrator) Start(ctx context.Context, url string, opts Options) error {
	from, err := parseSource(url)
	if err != nil {
		return err
	}
	other, err := from.dial(ctx, f.cfg.Dial)
	if err == nil {
		err = other.masterOnly()
		_ = other.Close()
	}
	if err != nil {
		if !strings.Contains(url, "://") && strings.Contains(err.Error(), "needs a password") {
			err = fmt.Errorf("%w: PINGD FOLLOW with that address in place of REPLICAOF", err)
		}
		return err
	}
	return f.changeFollow(ctx, func(st followState, ok bool) (*followState, error) {
		keys := 0
		for _, n := range f.cfg.Store.Engine().Stats().Keys {
			keys += n
		}
		if !ok && keys > 0 && !opts.Replace {
			return nil, fmt.Errorf("the cluster has %d keys, which the copy would replace: FLUSHALL removes them, pingd restore --follow --replace does so too", keys)
		}
		return &followState{URL: url, Skip: opts.Skip, ID: st.ID, Offset: st.Offset, DB: st.DB, Parts: st.Parts}, nil
	})
}

// Stop ends the copy at once (REPLICAOF NO ONE).
func (f *Migrator) Stop(ctx context.Context) error {
	return f.changeFollow(ctx, func(followState, bool) (*followState, error) { return nil, nil })
}

// Switch makes the source refuse writes, and ends the copy once the cluster has all of them.
func (f *Migrator) Switch(ctx context.Context) error {
	return f.changeFollow(ctx, func(st followState, ok bool) (*followState, error) {
		if !ok {
			return nil, errors.New("no other server is being copied")
		}
		if st.loads() { // it would begin again
			return nil, errors.New("the data of the other server is still being loaded: switch once INFO replication shows master_sync_in_progress:0")
		}
		st.Switch, st.Problem = true, ""
		return &st, nil
	})
}

// changeFollow replaces the state of the copy by the one that change returns; nil ends the copy.
func (f *Migrator) changeFollow(ctx context.Context, change func(st followState, ok bool) (*followState, error)) error {
	for ctx.Err() == nil {
		version := f.cfg.Store.Engine().Source().Version
		st, ok := readState(f.cfg.Store.Engine())
		next, err := change(st, ok)
		if err != nil || next == nil && !ok {
			return err
		}
		var state []byte
		if next != nil {
			if state, err = json.Marshal(next); err != nil {
				return err
			}
		}
		var out engine.Replies
		if err := f.cfg.Store.Do(ctx, []engine.Command{{Proto: 2, Args: [][]byte{
			[]byte("PINGD.FOLLOW"), strconv.AppendUint(nil, version, 10), state,
		}}}, &out); err != nil {
			return err
		}
		switch reply := string(out.Buf); {
		case reply[0] == '*':
			return nil
		case !strings.HasPrefix(reply, "-OUTDATED"): // the node that copies was faster
			return errors.New(strings.TrimSpace(reply[1:]))
		}
	}
	return ctx.Err()
}

// Status is the reply to PINGD FOLLOW.
type Status struct {
	Source string `json:"source,omitempty"` // empty: no server is being copied
	Loads  bool   `json:"loads,omitempty"`  // its snapshot, still
	Offset int64  `json:"offset,omitempty"`
	Switch bool   `json:"switch,omitempty"`
	Progress
}

// ReadStatus returns the status of the copy; false if there is none.
func ReadStatus(e *engine.Engine) (Status, bool) {
	st, ok := readState(e)
	if !ok {
		return Status{}, false
	}
	return st.view(), true
}

// loads reports whether the snapshot is not loaded yet.
func (st *followState) loads() bool { return st.ID == "" || st.Parts > 0 }

func (st *followState) view() Status {
	from, _ := parseSource(st.URL)
	return Status{from.String(), st.loads(), st.Offset, st.Switch, st.Progress}
}
