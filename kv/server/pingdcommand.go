package server

import (
	"encoding/json"
	"strings"

	"pingd/kv/resp"
)

// pingdCommands returns the handlers for the subcommands of PINGD, which other nodes and pingd's
// command line use.
func pingdCommands() handlers {
	return handlers{
		"pingd|backup":   {run: (*conn).pingdBackup},
		"pingd|compare":  {run: (*conn).pingdCompare},
		"pingd|follow":   {run: (*conn).pingdFollow},
		"pingd|members":  {run: func(c *conn, _ [][]byte) { c.replyJSON(c.srv.cfg.Store.Members()) }},
		"pingd|peer":     {run: func(c *conn, _ [][]byte) { c.Bulk(c.srv.cfg.Store.Peer()) }},
		"pingd|remove":   {run: func(c *conn, a [][]byte) { c.replyOKOrError(c.srv.cfg.Store.Remove(c.ctx, string(a[2]))) }},
		"pingd|status":   {run: func(c *conn, _ [][]byte) { c.replyJSON(c.srv.cfg.Store.Status()) }},
		"pingd|transfer": {run: (*conn).pingdTransfer},
	}
}

// pingdTransfer implements PINGD TRANSFER [name].
func (c *conn) pingdTransfer(args [][]byte) {
	name := ""
	switch len(args) {
	case 2:
	case 3:
		name = string(args[2])
	default:
		c.Fail(resp.MsgWrongArity("pingd|transfer"))
		return
	}
	c.replyOKOrError(c.srv.cfg.Store.Transfer(c.ctx, name))
}

// pingdCompare implements PINGD COMPARE.
func (c *conn) pingdCompare([][]byte) {
	report, err := c.srv.cfg.Store.Compare(c.ctx)
	if err != nil {
		c.replyOKOrError(err)
		return
	}
	c.replyJSON(report)
}

// pingdBackup implements PINGD BACKUP [STALE].
func (c *conn) pingdBackup(args [][]byte) {
	stale := len(args) == 3 && strings.EqualFold(string(args[2]), "STALE")
	if len(args) > 2 && !stale {
		c.Fail(resp.MsgWrongArity("pingd|backup"))
		return
	}
	c.sendBackup(stale)
}

// replyJSON replies with v, encoded as JSON in a bulk string.
func (c *conn) replyJSON(v any) {
	b, err := json.Marshal(v)
	if err != nil {
		c.Fail("ERR " + err.Error())
		return
	}
	c.Bulk(b)
}

// replyOKOrError replies with err, or with OK if err is nil.
func (c *conn) replyOKOrError(err error) {
	if err != nil {
		c.Fail(resp.ErrorText(err))
		return
	}
	c.OK()
}
