package server

import (
	"bufio"
	"strings"

	"pingd/kv/resp"
)

// This file handles clients that try to replicate from pingd. Redis replicas are refused, but
// redis-cli --rdb can fetch a snapshot.

// msgNotAMaster is the reply to a Redis replica, which writes it to its log. The code NOMASTERLINK
// makes the replica retry once a second. After any other error, it would fall back to SYNC and then
// retry without a pause.
const msgNotAMaster = "NOMASTERLINK pingd does not support Redis replicas. Run REPLICAOF NO ONE on the replica;" +
	" to copy the data, use: pingd backup dump.rdb --format=rdb --join=HOST"

func refuseReplica(w *resp.Writer) { w.Fail(msgNotAMaster) }

// replConf implements REPLCONF name value [name value ...]. It ignores all options except rdb-only.
func (c *conn) replConf(args [][]byte) {
	if len(args)%2 == 0 {
		c.Fail(resp.MsgSyntax)
		return
	}
	for i := 1; i < len(args); i += 2 {
		if strings.EqualFold(string(args[i]), "rdb-only") {
			c.rdbOnly = string(args[i+1]) == "1"
		}
	}
	c.OK()
}

// sendRDB implements SYNC, but only after REPLCONF rdb-only 1, which redis-cli --rdb sends. The
// reply is an RDB file of all data between two copies of a random mark. The connection is closed
// afterwards. If an error occurs midway, the second mark is missing, so the client knows that the
// file is incomplete.
func (c *conn) sendRDB([][]byte) {
	if !c.rdbOnly {
		c.Fail(msgNotAMaster)
		return
	}
	if text := c.checkCanStream("SYNC"); text != "" {
		c.Fail(text)
		return
	}
	mark, begun := randomID(), false
	w := bufio.NewWriterSize(writerFunc(func(b []byte) (int, error) {
		if !begun { // the header is delayed so that an early failure can still get an error reply
			begun = true
			c.Out = append(c.Out, "$EOF:"+mark+"\r\n"...)
			if err := c.writeOutput(); err != nil {
				return 0, err
			}
		}
		return len(b), c.writeStreamChunk(b)
	}), 64<<10)
	err := c.srv.writeRDB(c.ctx, w, false /* stale */)
	if err != nil && !begun {
		c.Fail(resp.ErrorText(err))
		return
	}
	if err == nil {
		_, err = w.WriteString(mark)
	}
	if err == nil {
		err = w.Flush()
	}
	c.quit = true // no replication stream follows the file
	log := c.srv.log.With("client", c.ID, "addr", c.Addr)
	if err != nil {
		log.Warn("sending the data as an RDB file failed", "err", err)
		return
	}
	c.srv.saves.recordBackup()
	log.Info("sent the data as an RDB file")
}

// writerFunc adapts a function to io.Writer.
type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(b []byte) (int, error) { return f(b) }
