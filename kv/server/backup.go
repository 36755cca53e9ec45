package server

import (
	"errors"

	"pingd/kv/backup"
	"pingd/kv/replica"
	"pingd/kv/resp"
)

var errStopped = errors.New("server is stopping")

// sendBackup implements PINGD BACKUP. It replies with all data as of one log entry, in the format
// of package backup. If stale is set, the backup is this node's current data, which may lack
// acknowledged writes.
//
// The reply is a streamed string, even in RESP2. If an error occurs during the reply, the
// connection is closed, so that the client knows that the backup is incomplete.
func (c *conn) sendBackup(stale bool) {
	if text := c.checkCanStream("PINGD BACKUP"); text != "" {
		c.Fail(text)
		return
	}
	point, state, err := c.srv.cfg.Store.Backup(c.ctx, stale)
	if err != nil {
		c.Fail(resp.ErrorText(err))
		return
	}
	defer state.Close()
	w := resp.NewStreamWriter(c.writeStreamChunk)
	err = errors.Join(c.writeOutput(), backup.Write(w, backupHeader(point), state))
	if err == nil {
		err = w.Close()
	}
	log := c.srv.log.With("client", c.ID, "addr", c.Addr, "sent_bytes", w.Bytes(), "index", point.Index)
	if err != nil {
		c.quit = true
		log.Warn("backup failed", "err", err)
		return
	}
	c.srv.saves.recordBackup()
	log.Info("backup sent")
}

// checkCanStream returns an error reply if the connection may receive messages, which would corrupt
// a streamed reply. Otherwise it returns "".
func (c *conn) checkCanStream(command string) string {
	if c.subs.Total() > 0 || c.tracker.On() || c.monitoring.Load() {
		return "ERR " + command + " is not possible on a connection with subscriptions or tracking"
	}
	return ""
}

// writeStreamChunk sends a part of a streamed reply.
func (c *conn) writeStreamChunk(b []byte) error {
	if c.closing.Load() || c.ctx.Err() != nil {
		return errStopped
	}
	return c.output.Write(b)
}

// backupHeader returns the header of a backup that was taken at the position p in the log. Level is
// the log format version.
func backupHeader(p replica.Point) backup.Head {
	return backup.Head{
		Created: p.Taken.UTC(), Cluster: p.Cluster, Node: p.Node, Program: programVersion(),
		Index: p.Index, Term: p.Term, Level: p.Level,
	}
}
