package logstore

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/go-hclog"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
)

// Report is the result of Check.
type Report struct {
	Kind      string // the kind of log store
	Cluster   string // the cluster the node belongs to; empty if none yet
	Term      uint64 // the node's current term
	First     uint64 // first and last log index; 0 if the log is empty
	Last      uint64
	TornWrite bool // a crash left a torn write, which the next start clears
	Snapshots []Snapshot
}

// Check verifies all snapshots and log entries in the data directory of a stopped node, without
// changing anything. Its errors wrap ErrInUse, ErrNotADir, ErrNoAccess or ErrDamaged where one of
// these is the cause. After ErrDamaged, the report may be incomplete.
func Check(dir string) (r Report, err error) {
	if info, err := os.Stat(dir); err == nil && !info.IsDir() {
		return r, dirError(dir, ErrNotADir)
	} else if err != nil {
		return r, dirError(dir, err)
	}
	// Without the stable store and without a log, the directory is empty. A log alone is damage,
	// which inspect reports.
	if _, err := os.Stat(filepath.Join(dir, stableFile)); errors.Is(err, fs.ErrNotExist) && !(&dirContents{}).hasLogFiles(dir) {
		return r, fmt.Errorf("check %q: no node has stored anything there\nhint: use the directory that is given to --data", dir)
	}
	lock, err := lockDir(dir)
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	found, err := inspect(dir, hclog.NewNullLogger(), true /* all snapshots */)
	if found == nil {
		return r, dirError(dir, err)
	}
	r = Report{Kind: found.kind, First: found.first, Last: found.last, TornWrite: found.tornWrite, Snapshots: found.snapshots}
	var cluster struct{ ID string }
	if b, ok := found.facts[factPrefix+"cluster"]; ok {
		_ = json.Unmarshal(b, &cluster) // after an error, the ID stays empty
	}
	r.Cluster = cluster.ID
	if b := found.facts["CurrentTerm"]; len(b) == 8 {
		r.Term = binary.BigEndian.Uint64(b)
	}
	if err == nil && found.kind == Bolt {
		err = checkBoltEntries(dir, found)
	}
	for _, s := range found.snapshots {
		if err == nil && s.Err != nil {
			err = fmt.Errorf("%w: %s: %w\nhint: an older snapshot and the log contain all of its data: the node can be started and will set it aside",
				ErrDamaged, filepath.Join(dir, snapshotsDir, s.ID), s.Err)
		}
	}
	return r, err
}

// checkBoltEntries reads every entry of a log in bbolt.
func checkBoltEntries(dir string, found *dirContents) error {
	path := filepath.Join(dir, boltLogFile)
	if found.last == 0 {
		return nil
	}
	db, err := raftboltdb.New(raftboltdb.Options{Path: path, BoltOptions: &bbolt.Options{ReadOnly: true, Timeout: time.Second}})
	if err != nil {
		return fmt.Errorf("open %q: %w", path, err)
	}
	defer db.Close()
	if err := checkEntries(db, found.first, found.last); err != nil {
		return damageError(dir, boltLogFile, err)
	}
	return nil
}
