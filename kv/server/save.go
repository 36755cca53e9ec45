package server

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"pingd/kv/backup"
	"pingd/kv/replica"
	"pingd/kv/resp"
	"pingd/kv/server/settings"
)

// saveFile is the RDB file in the data directory that SAVE and BGSAVE write, as in Redis.
const saveFile = "dump.rdb"

// saveState tracks the RDB files of SAVE and BGSAVE, which a node writes one at a time.
// Acknowledged writes are durable without these files. They exist for backup scripts that wait
// until LASTSAVE changes and then copy the file.
type saveState struct {
	request chan struct{} // capacity 1; wakes runSaves for BGSAVE

	mu          sync.Mutex
	running     bool
	began       time.Time
	took        time.Duration // duration of the latest save; negative before the first
	failed      bool          // the latest save failed
	succeeded   int64         // number of successful saves since the node started
	lastSave    int64         // the reply to LASTSAVE; it never decreases
	lastAttempt time.Time     // when the latest save ended; the intervals of CONFIG SET save count from here

	changes atomic.Int64 // number of changed keys since the latest save began

	warnedOfEtcd atomic.Bool // the log has said that RDB files lack the etcd keyspace
}

func newSaveState() *saveState {
	return &saveState{request: make(chan struct{}, 1), took: -1, lastAttempt: time.Now()}
}

// begin starts a save, and returns false if a save is already running. lastSave is the current
// reply to LASTSAVE. Raft's snapshots normally advance that reply too, and clients poll it to learn
// that their save has finished. So it is frozen until end is called.
func (s *saveState) begin(lastSave int64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.running {
		return false
	}
	s.running = true
	s.began = time.Now()
	s.lastSave = lastSave
	s.changes.Store(0)
	return true
}

// end records the result of a save.
func (s *saveState) end(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.running, s.failed = false, err != nil
	s.took = time.Since(s.began)
	s.lastAttempt = time.Now()
	if err == nil {
		s.succeeded++
		s.advanceLastSave()
	}
}

// recordBackup records that a client has received a complete backup, which counts for LASTSAVE.
func (s *saveState) recordBackup() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.running {
		s.advanceLastSave()
	}
}

// advanceLastSave moves LASTSAVE to the current time, but at least one second forward, because
// scripts wait until it changes. The caller holds s.mu.
func (s *saveState) advanceLastSave() { s.lastSave = max(time.Now().Unix(), s.lastSave+1) }

// saveStats is a copy of the saveState for INFO.
type saveStats struct {
	running, failed bool
	current, took   time.Duration
	succeeded       int64
	changes         int64 // number of changed keys since the latest save began
}

func (s *saveState) stats() saveStats {
	s.mu.Lock()
	defer s.mu.Unlock()
	return saveStats{
		running: s.running, failed: s.failed, current: time.Since(s.began), took: s.took, succeeded: s.succeeded, changes: s.changes.Load(),
	}
}

// lastSave returns the reply to LASTSAVE: the time of the latest snapshot, RDB file or backup on
// this node, or the node's start time if there is none.
func (s *Server) lastSave(st replica.Status) int64 {
	s.saves.mu.Lock()
	defer s.saves.mu.Unlock()
	if s.saves.running {
		return s.saves.lastSave
	}
	at := s.started.Unix()
	id := st.SnapshotID // term-index-milliseconds
	if ms, err := strconv.ParseInt(id[strings.LastIndexByte(id, '-')+1:], 10, 64); err == nil {
		at = ms / 1000
	}
	s.saves.lastSave = max(s.saves.lastSave, at)
	return s.saves.lastSave
}

// runSaves writes a file for each BGSAVE and whenever a save point (CONFIG SET save) is reached,
// until ctx is done.
func (s *Server) runSaves(ctx context.Context) {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.saves.request:
		case <-tick.C:
			if !s.saves.due(*s.live.savePoints.Load()) || !s.saves.begin(s.lastSave(s.cfg.Store.Status())) {
				continue
			}
		}
		if err := s.writeSaveFile(ctx); err != nil && ctx.Err() == nil {
			s.log.Error("could not write the RDB file", "dir", s.cfg.Dir, "err", err)
		}
	}
}

// due reports whether any of the save points has been reached.
func (s *saveState) due(points []settings.SavePoint) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	since, changes := time.Since(s.lastAttempt), s.changes.Load()
	return slices.ContainsFunc(points, func(p settings.SavePoint) bool {
		return changes > 0 && changes >= p.Changes && since >= p.After
	})
}

// writeSaveFile replaces the RDB file atomically. The caller must have called saveState.begin.
func (s *Server) writeSaveFile(ctx context.Context) (err error) {
	defer func() { s.saves.end(err) }()
	if s.cfg.Dir == "" {
		return errors.New("this node has no data directory")
	}
	if st := s.cfg.Store.Status(); st.DiskFree > 0 && st.DiskFree < 2*st.SnapBytes {
		return fmt.Errorf("not enough disk space: %d MiB free, and a snapshot takes %d MiB", st.DiskFree>>20, st.SnapBytes>>20)
	}
	out, err := os.CreateTemp(s.cfg.Dir, "."+saveFile+".*")
	if err != nil {
		return err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, out.Close(), os.Remove(out.Name()))
		}
	}()
	buffered := bufio.NewWriterSize(out, 256<<10)
	if err = s.writeRDB(ctx, buffered, true /* stale */); err != nil {
		return err
	}
	if err = errors.Join(buffered.Flush(), out.Sync()); err != nil {
		return err
	}
	if err = os.Rename(out.Name(), filepath.Join(s.cfg.Dir, saveFile)); err != nil {
		return err
	}
	_ = out.Close() // the data has been synced
	return nil
}

// writeRDB writes all data to w in the RDB format, by converting a streamed backup. If stale is
// set, the data is this node's current state, which may lack acknowledged writes.
func (s *Server) writeRDB(ctx context.Context, w io.Writer, stale bool) error {
	point, state, err := s.cfg.Store.Backup(ctx, stale)
	if err != nil {
		return err
	}
	defer state.Close()
	from, to := io.Pipe()
	done := make(chan struct{})
	go func() {
		defer close(done)
		to.CloseWithError(backup.Write(to, backupHeader(point), state))
	}()
	converted, err := backup.ToRDB(w, contextReader{ctx, from}, nil)
	_ = from.Close() // ends the goroutine; never fails
	<-done
	if converted.Etcd.Keys > 0 && !s.saves.warnedOfEtcd.Swap(true) {
		s.log.Warn("RDB files do not contain the etcd keyspace; pingd backup saves it", "etcd_keys", converted.Etcd.Keys)
	}
	return err
}

// contextReader is a reader that fails once its context is done.
type contextReader struct {
	ctx context.Context
	io.Reader
}

func (r contextReader) Read(b []byte) (int, error) {
	if err := r.ctx.Err(); err != nil {
		return 0, err
	}
	return r.Reader.Read(b)
}

const msgSaving = "ERR Background save already in progress"

// bgSave implements BGSAVE [SCHEDULE].
func (c *conn) bgSave(args [][]byte) {
	s := c.srv
	switch {
	case len(args) > 2 || (len(args) == 2 && !strings.EqualFold(string(args[1]), "SCHEDULE")):
		c.Fail(resp.MsgSyntax)
	case !s.saves.begin(s.lastSave(s.cfg.Store.Status())):
		c.Fail(msgSaving)
	default:
		s.saves.request <- struct{}{} // never blocks, because begin admits one save at a time
		c.Status("Background saving started")
	}
}

// bgRewriteAOF implements BGREWRITEAOF. The Raft log plays the role of the append-only file, so the
// command compacts the log.
func (c *conn) bgRewriteAOF([][]byte) {
	c.srv.cfg.Store.ShortenLog()
	c.Status("Background append only file rewriting started")
}

// cmdSave implements SAVE.
func (c *conn) cmdSave([][]byte) {
	s := c.srv
	if !s.saves.begin(s.lastSave(s.cfg.Store.Status())) {
		c.Fail(msgSaving)
		return
	}
	if err := s.writeSaveFile(c.ctx); err != nil {
		c.Fail("ERR could not write the RDB file: " + err.Error())
		return
	}
	c.OK()
}
