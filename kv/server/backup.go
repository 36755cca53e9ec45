package server

import (
	"errors"

	"pingd/kv/backup"
	"pingd/kv/replica"
	"pingd/kv/resp"
)

var errStopped = errors.New("server is stopping")

// backup replies with all data as of one log entry, in the format of package backup and in
// a streamed string, in RESP2 too. An error closes the connection, so that the client knows
// that the backup is incomplete.
func (c *conn) backup(stale bool) {
	if text := c.streamRefusal("PINGD BACKUP"); text != "" {
		c.Fail(text)
		return
	}
	point, state, err := c.srv.cfg.Store.Backup(c.ctx, stale)
	if err != nil {
		c.Fail(resp.ErrorText(err))
		return
	}
	defer state.Close()
	w := resp.NewStreamWriter(c.stream)
	err = errors.Join(c.write(), backup.Write(w, backupHead(point), state))
	if err == nil {
		err = w.Close()
	}
	log := c.srv.log.With("client", c.ID, "addr", c.Addr, "sent_bytes", w.Bytes(), "index", point.Index)
	if err != nil {
		c.quit = true
		log.Warn("backup failed", "err", err)
		return
	}
	c.srv.saves.note()
	log.Info("backup sent")
}

// streamRefusal returns the error reply to a command with a long reply that messages to this
// client would corrupt, or "".
func (c *conn) streamRefusal(command string) string {
	if c.subs.Total() > 0 || c.tracker.On() || c.monitoring.Load() {
		return "ERR " + command + " is not possible on a connection with subscriptions or tracking"
	}
	return ""
}

// stream sends a part of a long reply.
func (c *conn) stream(b []byte) error {
	if c.closing.Load() || c.ctx.Err() != nil {
		return errStopped
	}
	return c.output.Write(b)
}

func backupHead(p replica.Point) backup.Head {
	return backup.Head{
		Created: p.Taken.UTC(), Cluster: p.Cluster, Node: p.Node, Program: programVersion(),
		Index: p.Index, Term: p.Term, Level: p.Level,
	}
}
