package replica

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"pingd/kv/engine"
	"pingd/kv/replica/fsm"
)

// This file plans a Recovery (the command pingd recover). It checks which entries the operator
// wants to drop, and finds the snapshot from which the log can be replayed without them.
//
// r.first and r.last are the entries that are still in the log. r.Index is the last entry of the
// data directory, which may be in a snapshot. r.Oldest and r.Written are the times of the first and
// the last command. r.snapshots is sorted newest first.

// CommandRef names one command of a log entry, or the complete entry if Number is 0. The
// commands of an entry are numbered from 1; a transaction is one command.
type CommandRef struct {
	Index  uint64
	Number int
}

// String returns INDEX or INDEX:NUMBER.
func (c CommandRef) String() string {
	if c.Number == 0 {
		return fmt.Sprint(c.Index)
	}
	return fmt.Sprintf("%d:%d", c.Index, c.Number)
}

// Drop selects the parts of the log that a Recovery does not apply. The zero value selects
// nothing.
type Drop struct {
	// Until drops the entry with this index and all later entries. 0: none.
	Until uint64
	// UntilTime sets Until to the first entry that was written at or after this time.
	UntilTime time.Time
	// Skip drops single entries or commands.
	Skip []CommandRef
}

// Any reports whether d selects anything.
func (d *Drop) Any() bool { return d.Until != 0 || !d.UntilTime.IsZero() || len(d.Skip) > 0 }

// Touches reports whether d drops the entry at index, or one of its commands.
func (d *Drop) Touches(index uint64) bool {
	return d.isPastUntil(index) || slices.ContainsFunc(d.Skip, func(s CommandRef) bool { return s.Index == index })
}

// isPastUntil reports whether Until drops the entry at index.
func (d *Drop) isPastUntil(index uint64) bool { return d.Until != 0 && index >= d.Until }

// covers reports whether d drops a command, or a complete entry.
func (d *Drop) covers(c CommandRef) bool {
	return d.isPastUntil(c.Index) || slices.Contains(d.Skip, CommandRef{Index: c.Index}) || slices.Contains(d.Skip, c)
}

// firstIndex returns the first entry that d touches; 0 if there is none.
func (d *Drop) firstIndex() uint64 {
	first := d.Until
	for _, s := range d.Skip {
		if first == 0 || s.Index < first {
			first = s.Index
		}
	}
	return first
}

// groupRef names a group of commands by its position in the log.
type groupRef struct {
	index uint64
	group int
}

// Plan checks that drop can be carried out, and chooses the snapshot to start from. It applies
// no entry. It returns drop with UntilTime resolved to Until.
func (r *Recovery) Plan(drop Drop) (Drop, error) {
	drop, err := r.Select(drop)
	if err != nil {
		return drop, err
	}
	// Entries that are no longer in the log may be after that time too.
	if t := drop.UntilTime; !t.IsZero() && !r.Oldest.Before(t) {
		return drop, fmt.Errorf("--until=%s: the log begins at %s\nhint: check the date and the time zone; %s",
			t.Format(EntryTimeLayout), r.Oldest.In(t.Location()).Format(EntryTimeLayout), r.reachHint())
	}
	return drop, r.chooseBase()
}

// Select is the part of Plan that EachLost and WriteLost need. It also accepts a drop that
// reaches further back than the directory does.
func (r *Recovery) Select(drop Drop) (_ Drop, err error) {
	if !drop.UntilTime.IsZero() {
		if drop.Until, err = r.indexAt(drop.UntilTime); err != nil {
			return drop, fmt.Errorf("--until=%s: %w", drop.UntilTime.Format(EntryTimeLayout), err)
		}
	}
	if drop.Until > r.Index {
		return drop, fmt.Errorf("--until=%d: the last entry is %d, so nothing would be dropped\nhint: for a time, write --until=14:03 or --until=@UNIXSECONDS", drop.Until, r.Index)
	}
	r.drop = drop
	if !drop.Any() {
		return drop, nil
	}
	if err := r.findDuplicates(); err != nil {
		return drop, err
	}
	for _, s := range drop.Skip {
		if err := r.checkSkip(s); err != nil {
			return drop, fmt.Errorf("--skip=%s: %w", s, err)
		}
	}
	return drop, nil
}

// indexAt returns the first entry of the log that was written at or after t.
func (r *Recovery) indexAt(t time.Time) (index uint64, err error) {
	err = r.eachEntry(r.first, func(l *raft.Log, e *fsm.Entry) error {
		if index == 0 && e != nil && !time.UnixMilli(e.Stamp.UnixMilli).Before(t) {
			index = l.Index
		}
		return nil
	})
	switch {
	case err != nil || index != 0:
		return index, err
	case r.Written.IsZero():
		return 0, fmt.Errorf("the log has no entry with a time\nhint: %s", r.reachHint())
	}
	return 0, fmt.Errorf("the last entry was written at %s, so nothing would be dropped\nhint: check the date and the time zone",
		r.Written.In(t.Location()).Format(EntryTimeLayout))
}

// findDuplicates finds the groups that an earlier entry holds too. A node sends a group again after
// a change of leader, and the state machine applies only the first copy.
func (r *Recovery) findDuplicates() error {
	r.duplicates = map[groupRef]bool{}
	seen := map[fsm.Origin]bool{}
	return r.eachEntry(r.first, func(l *raft.Log, e *fsm.Entry) error {
		if e == nil {
			return nil
		}
		for i, g := range e.Groups {
			id := fsm.Origin{Node: g.Origin.Node, Incarnation: g.Origin.Incarnation, Number: g.Origin.Number}
			if seen[id] {
				r.duplicates[groupRef{index: l.Index, group: i}] = true
			}
			seen[id] = true
		}
		return nil
	})
}

// checkSkip returns an error if s names nothing that the state machine would apply.
func (r *Recovery) checkSkip(s CommandRef) error {
	switch {
	case s.Index > r.Index:
		return fmt.Errorf("the last entry is %d\nhint: another node may have a longer log", r.Index)
	case s.Index < r.first || s.Index > r.last:
		return fmt.Errorf("the entry is part of a snapshot, and is no longer in the log\nhint: %s", r.reachHint())
	}
	l, err := r.readEntry(s.Index)
	if err != nil {
		return err
	}
	if l.Type != raft.LogCommand {
		return errors.New("the entry records an election or a change of members, and holds no commands")
	}
	var dec fsm.Decoder
	e, err := dec.Entry(l.Data)
	if err != nil {
		e = fsm.Entry{} // it can only be skipped completely
	}
	if total := countCommands(&e); s.Number > total {
		return fmt.Errorf("the entry has %d commands", total)
	}
	if len(e.Groups) == 0 {
		return nil
	}
	for c := range r.commandsOf(l, &e) {
		if s == c.Ref && mayHavePostponed(&e, c) {
			return fmt.Errorf("the command may have used up the budget of its entry. The commands after it were then repeated in a later entry, "+
				"and would run twice\nhint: drop the complete entry with --skip=%d", s.Index)
		}
		if s.Number == 0 || s == c.Ref {
			return nil
		}
	}
	return errors.New("this only repeats commands of an earlier entry, and has no effect\nhint: skip the earlier entry")
}

// mayHavePostponed reports whether the later commands of an entry may have been postponed because of
// the cost of c. The log does not record that.
func mayHavePostponed(e *fsm.Entry, c *LoggedCommand) bool {
	if e.Version < engine.BudgetLevel || c.Ref.Number == countCommands(e) {
		return false
	}
	return !engine.IsBounded(c.cmd) || e.Stamp.Budget.MayFill(len(c.entry.Data))
}

// chooseBase finds the newest snapshot that holds nothing that is dropped, and from which the
// log leads to the end of the replay.
func (r *Recovery) chooseBase() error {
	end := r.Index
	if r.drop.Until != 0 {
		end = r.drop.Until - 1
	}
	firstDropped := r.drop.firstIndex()
	usable := func(index uint64) bool {
		before := firstDropped == 0 || index < firstDropped
		return before && (index == end || (r.logFollows(index) && r.last >= end))
	}
	for _, s := range r.snapshots {
		if usable(s.Index) {
			r.base = s
			return nil
		}
	}
	if r.logFollows(0) && usable(0) {
		r.base = nil
		return nil
	}
	if firstDropped == 0 {
		return errors.New("the data directory has neither a log nor a snapshot")
	}
	return fmt.Errorf("entry %d is already part of a snapshot, and the log does not reach back to an older one\nhint: %s", firstDropped, r.reachHint())
}

// logFollows reports whether the log has the entry after index.
func (r *Recovery) logFollows(index uint64) bool { return r.first <= index+1 && index+1 <= r.last }

// reachHint returns a hint that says how far back in the log this directory can be recovered.
func (r *Recovery) reachHint() string {
	if r.logFollows(0) {
		return "this directory has all entries of its cluster"
	}
	hint := ""
	for _, s := range slices.Backward(r.snapshots) {
		if r.logFollows(s.Index) {
			hint += fmt.Sprintf("entries from %d on can be dropped; ", s.Index+1)
			break
		}
		if s.Index < r.Index {
			hint += fmt.Sprintf("--until=%d goes back to an older snapshot; ", s.Index+1)
		}
	}
	return hint + "another node may reach further back; otherwise restore a backup"
}
