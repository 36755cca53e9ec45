package migrate

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"

	"pingd/kv/backup"
)

// receiveSnapshot writes the source's RDB snapshot to file. The source either announces the length
// or, with diskless replication, a mark that follows the last byte.
func (s *session) receiveSnapshot(file *os.File) error {
	line, err := s.conn.readNonEmptyLine()
	if err != nil {
		return err
	}
	in := deadlineReader{s.conn}
	if mark, ok := strings.CutPrefix(line, "$EOF:"); ok {
		_, err = io.Copy(file, &markReader{source: in, mark: []byte(mark)})
		return err
	}
	n, err := strconv.ParseInt(strings.TrimPrefix(line, "$"), 10, 64)
	if err != nil || n < 0 {
		return errors.New(strings.TrimPrefix(line, "-"))
	}
	_, err = io.CopyN(file, in, n)
	return err
}

// loadSnapshot replaces all data in the store with the snapshot. It verifies the complete snapshot
// first, so that the existing data survives if the snapshot is unusable. The keys are loaded in
// parts, one log entry each. Every call of commit also stores s.state in its entry, so the last
// call, which has no commands, records that the snapshot is complete. A haltError pauses the
// migration until an operator acts.
func (s *session) loadSnapshot(ctx context.Context, snapshot *os.File) error {
	if _, err := snapshot.Seek(0, io.SeekStart); err != nil {
		return err
	}
	report, err := backup.Verify(snapshot, nil)
	if err != nil {
		return haltError{fmt.Errorf("cannot read the snapshot of %s: %w", s.conn.addr, err)}
	}
	if list := report.UnsupportedList(); len(list) > 0 && !s.state.Skip {
		return haltError{fmt.Errorf("%s contains data that the store does not support: %s; nothing was changed", s.conn.addr, strings.Join(list, ", "))}
	}
	if report.TooLarge != "" {
		return haltError{fmt.Errorf("key %s has an element larger than the limit of 15 MiB; nothing was changed", report.TooLarge)}
	}
	if _, err := snapshot.Seek(0, io.SeekStart); err != nil {
		return err
	}
	s.logger().Info("loading the snapshot of the source", "keys", report.Keys, "bytes", report.Bytes)
	s.state.Parts = 1 // marks the snapshot as incomplete
	s.state.Size = report.Bytes
	s.state.Failed, s.state.FirstFail = 0, ""
	if err := s.commit(ctx, []sourceCommand{{words: commandOf("FLUSHALL")}, {words: commandOf("FUNCTION", "FLUSH")}}); err != nil {
		return err
	}
	for _, source := range report.Libraries {
		if err := s.commit(ctx, []sourceCommand{{words: commandOf("FUNCTION", "LOAD", source)}}); err != nil {
			return err
		}
	}
	err = backup.Load(snapshot, nil, func(payload []byte, _ bool) error {
		s.state.Parts++
		if s.state.Loaded, err = snapshot.Seek(0, io.SeekCurrent); err != nil {
			return err
		}
		s.updateLag()
		return s.commit(ctx, []sourceCommand{{words: [][]byte{[]byte("PINGD.LOAD"), payload}}})
	})
	if err != nil {
		return err
	}
	s.state.Parts = 0
	s.state.Size, s.state.Loaded = 0, 0
	s.logger().Info("snapshot loaded; replicating the writes of the source")
	return s.commit(ctx, nil)
}

func commandOf(list ...string) [][]byte {
	args := make([][]byte, len(list))
	for i, s := range list {
		args[i] = []byte(s)
	}
	return args
}
