package replica

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"

	"pingd/kv/engine"
	"pingd/kv/replica/fsm"
)

// droppedReply takes the place of a skipped command.
var droppedReply = []byte("-ERR command was dropped by pingd recover\r\n")

// Replay builds the data in memory as Plan has decided, and returns the number of keys.
// onStuck is called from another goroutine when an entry takes too long.
//
// If an entry crashes the process, or is stuck when ctx is done, the next OpenRecovery lists it
// among the suspects. An entry cannot be interrupted: when ctx is done, Replay returns, and the
// goroutine that applies the entry keeps running.
func (r *Recovery) Replay(ctx context.Context, onStuck func(EntrySummary, StuckEntry)) (keys int, err error) {
	var failed error
	data := engine.New(engine.Options{})
	state := fsm.New(fsm.Config{Engine: data, Logger: r.log, OnChange: func() {}, OnFailure: func(err error) { failed = err }})
	from, err := r.restoreBase(state)
	if err != nil {
		return 0, err
	}

	// As on a running node, a marker file records each entry while it is applied, in case it
	// crashes the process. earlier is the entry in which the last Recovery exited.
	markerPath := filepath.Join(r.dir, RecoverMarkerFile)
	earlier := readInterruption(markerPath)
	marker, err := openApplyMarker(markerPath, earlier)
	if err != nil {
		r.log.Warn("could not open the file that names the log entry after a crash", "err", err)
	}
	watch := &applyWatch{
		StateMachine: state, marker: marker, waitsForRead: func() bool { return false },
		onStuck:   func(l *raft.Log, s StuckEntry) { onStuck(summarizeEntry(l), s) },
		onResumed: func(StuckEntry) {},
	}
	apply, stop := startApplying(ctx, watch)
	r.failing = map[CommandRef]string{}
	usesEtcd := false // clients may have seen revisions, even if all of them are dropped
	err = r.eachEntry(from, func(l *raft.Log, e *fsm.Entry) error {
		usesEtcd = usesEtcd || hasEtcdCommand(e)
		kept := r.withoutDropped(l, e)
		if kept == nil {
			r.skipped = r.skipped || r.drop.Touches(l.Index)
			return nil
		}
		outcomes, err := apply(kept)
		switch {
		case err != nil:
			return err
		case failed != nil:
			return fmt.Errorf("%w; or drop the entry with --skip=%d", failed, l.Index)
		case e != nil && len(r.drop.Skip) > 0:
			r.noteFailures(l, e, outcomes)
		}
		return nil
	})
	stop()
	if watch.stuckEntry() == nil {
		// An earlier suspect is only cleared by applying it: a dry run must not hide an entry
		// that it has skipped.
		if err == nil && !r.drop.Touches(earlier.Index) {
			earlier = Interruption{}
		}
		replaceMarker(markerPath, earlier)
	}
	if err != nil {
		return 0, err
	}
	if usesEtcd || data.Etcd().Revision() > 1 {
		if err := skipEtcdRevisions(state, data); err != nil {
			return 0, err
		}
	}
	data.ForgetTerm() // the first leader of the new cluster extends the etcd leases
	r.state, r.data = state, data
	return countKeys(r.data), nil
}

func countKeys(e *engine.Engine) int {
	n := 0
	for _, keys := range e.Stats().Keys {
		n += keys
	}
	return n
}

// replaceMarker leaves only earlier in the marker file at path. It ignores errors, because
// the file only improves messages.
func replaceMarker(path string, earlier Interruption) {
	_ = os.Remove(path)
	if earlier.Index != 0 {
		marker, _ := openApplyMarker(path, earlier)
		marker.close()
	}
}

// Later returns how many commands Replay has applied after the first skipped one.
func (r *Recovery) Later() int { return r.appliedAfterSkip }

// restoreBase loads the snapshot that the plan starts from, and returns the entry after it.
func (r *Recovery) restoreBase(state *fsm.FSM) (next uint64, err error) {
	if r.base == nil {
		return 1, nil
	}
	_, rc, err := r.store.Snapshots.Open(r.base.ID)
	if err == nil {
		err = errors.Join(state.Restore(rc), rc.Close())
	}
	if err != nil {
		return 0, fmt.Errorf("read snapshot %s: %w", r.base.ID, err)
	}
	return r.base.Index + 1, nil
}

// startApplying runs watch, and returns a function that applies an entry on another goroutine
// and waits for the outcome or for the end of ctx.
func startApplying(ctx context.Context, watch *applyWatch) (apply func(*raft.Log) ([]fsm.Outcome, error), stop func()) {
	watchCtx, stopWatch := context.WithCancel(context.WithoutCancel(ctx))
	watchEnded := make(chan struct{})
	go func() {
		defer close(watchEnded)
		watch.run(watchCtx)
	}()
	entries, results := make(chan *raft.Log), make(chan any, 1)
	go func() {
		for l := range entries {
			results <- watch.Apply(l)
		}
	}()
	apply = func(l *raft.Log) ([]fsm.Outcome, error) {
		entries <- l
		select {
		case result := <-results:
			outcomes, _ := result.([]fsm.Outcome)
			return outcomes, ctx.Err()
		case <-ctx.Done():
			return nil, fmt.Errorf("interrupted while applying entry %d: %w", l.Index, ctx.Err())
		}
	}
	return apply, func() {
		close(entries)
		stopWatch()
		<-watchEnded
	}
}

// withoutDropped returns the entry to apply in place of l, or nil if there is none. e is l decoded,
// or nil if l cannot be decoded.
func (r *Recovery) withoutDropped(l *raft.Log, e *fsm.Entry) *raft.Log {
	if l.Type != raft.LogCommand {
		return nil
	}
	if !r.drop.Touches(l.Index) {
		return l
	}
	kept := &raft.Log{Index: l.Index, Term: l.Term, Type: l.Type}
	pastUntil := r.drop.isPastUntil(l.Index)
	switch {
	case e != nil && e.Kind != fsm.KindBatch && pastUntil:
		// Only the data goes back in time. The node may have joined after the cut, and
		// needs its current record. The empty stamp keeps log time from advancing.
		kept.Data = fsm.AppendPayload(nil, e.Kind, engine.Stamp{}, e.Payload)
	case e == nil || len(e.Groups) == 0 || pastUntil:
		return nil
	default:
		// The groups stay, with an error reply in place of each skipped command. The state
		// machine then remembers them, and ignores a copy in a later entry.
		kept.Data = fsm.AppendBatch(nil, e.Stamp, len(e.Groups))
		ref := CommandRef{Index: l.Index}
		for _, g := range e.Groups {
			kept.Data = fsm.AppendGroup(kept.Data, g.Origin, len(g.Cmds))
			for _, c := range g.Cmds {
				ref.Number++
				if r.drop.covers(ref) {
					c = engine.Command{DB: c.DB, Proto: c.Proto, Literal: droppedReply}
				}
				kept.Data = fsm.AppendCommand(kept.Data, &c)
			}
		}
	}
	return kept
}

// noteFailures records the commands of an entry that failed. They may depend on a skipped
// command. The log holds no replies, so it is unknown whether they succeeded originally.
//
// Transactions with WATCH are the likely victims. The versions of all keys come from one
// counter, so skipping any write changes the version of every key that is written later.
func (r *Recovery) noteFailures(l *raft.Log, e *fsm.Entry, outcomes []fsm.Outcome) {
	for c := range r.commandsOf(l, e) {
		replies := outcomes[c.group].Replies
		if r.drop.covers(c.Ref) {
			r.skipped = true
			continue
		}
		// Only commands that ran after the first skipped command are of interest.
		if !r.skipped || replies == nil || c.position >= replies.Len() || c.cmd.Literal != nil {
			continue
		}
		r.appliedAfterSkip++
		reply := replies.At(c.position)
		switch {
		case len(reply) == 0:
			r.failing[c.Ref] = "its entry has used up its budget; a later entry may repeat it"
		case c.cmd.Txn != nil && (bytes.HasPrefix(reply, []byte("*-1")) || bytes.HasPrefix(reply, []byte("_"))): // EXEC's null reply in RESP2 or RESP3
			r.failing[c.Ref] = "a watched key has another version"
		case bytes.HasPrefix(reply, []byte("-")):
			// The rest of the message may quote a value.
			code, _, _ := bytes.Cut(bytes.TrimSpace(reply[1:]), []byte(" "))
			r.failing[c.Ref] = "error " + quoteBounded(code, maxShownKey)
		case etcdRequestOf(c.cmd.Args) != nil:
			if why := etcdFailure(reply); why != "" {
				r.failing[c.Ref] = why
			}
		}
	}
}
