package logstore

import (
	"cmp"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// listSnapshots is a step of inspecting a data directory, whose results c collects. It lists the
// snapshots, newest first, and verifies their metadata. It also verifies their state, but only up
// to the first intact snapshot unless all is set.
func (c *dirContents) listSnapshots(dir string, logger hclog.Logger, all bool) error {
	list, err := os.ReadDir(filepath.Join(dir, snapshotsDir))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("list snapshots: %w", err)
	}
	store, err := openSnapshots(dir, logger)
	if err != nil {
		return err
	}
	for _, e := range list {
		s := Snapshot{ID: e.Name()}
		// The name contains the term and the index, even if the contents are damaged.
		if n, _ := fmt.Sscanf(s.ID, "%d-%d-", &s.Term, &s.Index); n == 2 && e.IsDir() && !strings.HasSuffix(s.ID, ".tmp") {
			c.snapshots = append(c.snapshots, s)
		}
	}
	slices.SortFunc(c.snapshots, func(a, b Snapshot) int {
		return cmp.Or(cmp.Compare(b.Term, a.Term), cmp.Compare(b.Index, a.Index), strings.Compare(b.ID, a.ID))
	})
	intact := false // an intact snapshot has been found
	for i := range c.snapshots {
		s := &c.snapshots[i]
		// Raft relies on the metadata of all snapshots, also of those that are not read
		// here.
		s.Err = s.checkMeta(dir)
		if s.Err != nil || (intact && !all) {
			continue
		}
		meta, rc, err := store.Open(s.ID)
		if err == nil {
			s.Bytes, intact = meta.Size, true
			err = rc.Close()
		}
		s.Err = err
	}
	return nil
}

// checkMeta compares the metadata of the snapshot with its name.
func (s *Snapshot) checkMeta(dir string) error {
	b, err := os.ReadFile(filepath.Join(dir, snapshotsDir, s.ID, metaFile))
	if err != nil {
		return err
	}
	var meta raft.SnapshotMeta
	if err := json.Unmarshal(b, &meta); err != nil {
		return fmt.Errorf("read %s: %w", metaFile, err)
	}
	sameSnapshot := meta.ID == s.ID && meta.Index == s.Index && meta.Term == s.Term
	knownVersion := meta.Version >= raft.SnapshotVersionMin && meta.Version <= raft.SnapshotVersionMax
	if !sameSnapshot || !knownVersion {
		return errors.New(metaFile + " belongs to another snapshot")
	}
	return nil
}

// checkComplete checks that the snapshots and the log together contain everything that was stored.
// A damaged snapshot is not needed if an older snapshot and the log cover it.
func (c *dirContents) checkComplete(dir string) error {
	if c.fresh {
		if c.last > 0 || len(c.snapshots) > 0 || c.hasLogFiles(dir) {
			return damageError(dir, stableFile, errors.New("it is missing or empty, but there is a log or a snapshot"))
		}
		return nil
	}
	if c.last == 0 && len(c.snapshots) == 0 && c.hasFormedCluster() {
		return damageError(dir, "the log", errors.New("it is empty, but this node has led or followed a leader; was it copied in part?"))
	}
	var damage error
	var damagedUpTo uint64 // last entry of the newest damaged snapshot
	var intactUpTo uint64  // last entry of the newest intact snapshot
	for _, s := range c.snapshots {
		if s.Err == nil {
			intactUpTo = s.Index
			break
		}
		damagedUpTo = max(damagedUpTo, s.Index)
		damage = errors.Join(damage, fmt.Errorf("%s: %w", filepath.Join(snapshotsDir, s.ID), s.Err))
	}
	logStartsTooLate := c.last > 0 && c.first > intactUpTo+1
	if logStartsTooLate || damagedUpTo > max(intactUpTo, c.last) {
		return c.gapError(dir, intactUpTo, damage)
	}
	return nil
}

// hasFormedCluster reports whether the node has formed its cluster and has entered a later term
// since. Its log must then have had entries.
func (c *dirContents) hasFormedCluster() bool {
	var cluster struct{ Founders []any }
	term := c.facts["CurrentTerm"]
	return json.Unmarshal(c.facts[factPrefix+"cluster"], &cluster) == nil && len(cluster.Founders) > 0 &&
		len(term) == 8 && binary.BigEndian.Uint64(term) > 1
}

// gapError returns the error for missing entries between the newest intact snapshot and the
// log.
func (c *dirContents) gapError(dir string, from uint64, damage error) error {
	if damage != nil {
		return damageError(dir, "a snapshot", fmt.Errorf("%w; the other files do not contain everything that it had", damage))
	}
	return damageError(dir, "the log", fmt.Errorf("it begins with entry %d, the newest snapshot ends with entry %d", c.first, from))
}

// hasLogFiles reports whether dir contains a log of either kind.
func (c *dirContents) hasLogFiles(dir string) bool {
	for _, pattern := range []string{boltLogFile, filepath.Join(walDir, "*.wal")} {
		if files, err := filepath.Glob(filepath.Join(dir, pattern)); err == nil && len(files) > 0 {
			return true
		}
	}
	return false
}
