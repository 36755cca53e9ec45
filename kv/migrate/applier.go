package migrate

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"pingd/kv/backup"
	"pingd/kv/engine"
	"pingd/kv/replica"
	"pingd/kv/spec"
)

const (
	// A batch is committed when it reaches one of these sizes, unless a transaction is open.
	batchBytes    = 1 << 20
	batchCommands = 4096

	// maxEntryBytes is the hard limit for a batch. It leaves room for the state in the log entry.
	maxEntryBytes = replica.MaxCommand - 1<<20
	// wordOverhead is the estimated number of bytes that a log entry needs for each argument.
	wordOverhead = 8
)

// applier reads the replication stream from the spool, the file that buffers it, and commits its
// commands in batches.
//
// The embedded session is the replication connection to the source, the Redis server that is
// being copied. Its field state holds the progress of the migration, which each commit stores in
// the same log entry as the batch.
type applier struct {
	*session
	commands    *backup.Commands
	startOffset int64 // the replication offset at which commands begins
	consumed    int64 // the bytes of commands that have been committed or are in batch

	batch     []sourceCommand
	batchSize int        // estimated bytes
	publishes [][][]byte // PUBLISH and SPUBLISH commands, which are delivered after the batch
	inMulti   bool       // between MULTI and EXEC
}

// applyStream applies the replication stream until an error occurs or the migration ends.
func (s *session) applyStream(ctx context.Context) error {
	a := &applier{session: s, commands: backup.NewCommands(s.spool, maxEntryBytes), startOffset: s.state.Offset}
	if err := a.flush(ctx); err != nil { // records that the link is up
		return err
	}
	for s.cfg.Store.Engine().Source().State != "" { // the stored state is empty once the migration has ended
		if !a.commands.Buffered() && !s.spool.waitReadable(heartbeatInterval) {
			if err := a.flush(ctx); err != nil { // refreshes the time of the last contact
				return err
			}
			continue
		}
		words, err := a.commands.Next()
		if errors.Is(err, backup.ErrLargeCommand) {
			// The command does not fit into a log entry. Force a new snapshot, from which large
			// values are loaded in parts.
			s.state.ID = ""
			return errors.Join(err, s.commit(ctx, nil))
		}
		if err == nil {
			err = a.addCommand(ctx, words)
		}
		if err != nil {
			return errors.Join(err, a.flush(ctx))
		}
		a.consumed = a.commands.Offset()
		full := a.batchSize >= batchBytes || len(a.batch) >= batchCommands
		if !a.inMulti && (full || a.caughtUp()) {
			if err := a.flush(ctx); err != nil {
				return err
			}
		}
	}
	return nil
}

// caughtUp reports whether no further input is available right now.
func (a *applier) caughtUp() bool { return !a.commands.Buffered() && !a.spool.waitReadable(0) }

// addCommand handles one command of the stream. It adds data commands to the batch. A haltError
// pauses the migration until an operator acts.
func (a *applier) addCommand(ctx context.Context, words [][]byte) error {
	switch strings.ToUpper(string(words[0])) {
	case "PING":
		return nil
	case "MULTI":
		a.inMulti = true
		return nil
	case "EXEC", "DISCARD":
		a.inMulti = false
		return nil
	case "REPLCONF": // the source sends only REPLCONF GETACK
		return a.conn.send("REPLCONF", "ACK", itoa(a.appliedOffset()))
	case "PUBLISH", "SPUBLISH":
		if len(words) == 3 {
			a.publishes = append(a.publishes, words)
		}
		return nil
	case "SELECT":
		db, err := strconv.ParseUint(string(words[len(words)-1]), 10, 8)
		if err != nil || db >= engine.Databases {
			return haltError{fmt.Errorf("%s has keys in database %s; the store supports only databases 0 to %d", a.conn.addr, words[len(words)-1], engine.Databases-1)}
		}
		a.state.DB = uint8(db)
		return nil
	}
	if !engine.Follows(words) { // the store cannot replay this command
		if !a.state.Skip {
			return haltError{fmt.Errorf("%s ran %s, which the store does not support; later writes were not copied", a.conn.addr, commandName(words))}
		}
		a.state.Skipped++
		return nil
	}
	size := 0
	for _, w := range words {
		size += len(w) + wordOverhead
	}
	if a.batchSize+size > maxEntryBytes { // a transaction of this size is split, and loses its atomicity
		if err := a.flush(ctx); err != nil {
			return err
		}
	}
	a.batch = append(a.batch, sourceCommand{db: a.state.DB, words: words})
	a.batchSize += size
	return nil
}

// flush commits the batch together with the new offset. If a switch is in progress and the batch
// contains the source's last write, the same log entry ends the migration.
// A switch makes the source reject writes, and state.Until is the offset of its last write.
func (a *applier) flush(ctx context.Context) error {
	a.state.Offset = a.startOffset + a.consumed
	a.updateLag()
	batch, messages := a.batch, a.publishes
	a.batch, a.publishes = nil, nil
	a.batchSize = 0
	if a.state.Switch && a.state.Offset >= a.state.Until {
		err := a.commitState(ctx, "" /* ends the migration */, batch)
		if err == nil {
			a.logger().Info("migration complete: the cluster has all writes of the source and now accepts writes")
		}
		return err
	}
	if err := a.commit(ctx, batch); err != nil {
		return err
	}
	for _, words := range messages {
		shard := strings.EqualFold(string(words[0]), "SPUBLISH")
		_, _ = a.cfg.Publish(ctx, words[1], words[2], shard) // Pub/Sub does not guarantee delivery
	}
	return nil
}

// commandName returns the quoted name of a command, including its subcommand.
func commandName(words [][]byte) string {
	name := string(words[0])
	if spec.Container(words) != nil && len(words) > 1 {
		name += " " + string(words[1])
	}
	return strconv.Quote(name)
}
