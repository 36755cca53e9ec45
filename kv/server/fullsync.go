package server

import (
	"bufio"
	"strings"

	"pingd/kv/resp"
)

// A Redis server that was told to be a replica of pingd sends REPLCONF and PSYNC. The error code
// NOMASTERLINK makes it try again once a second; after any other it tries SYNC, and then
// again at once. It logs the text.
const msgNoMaster = "NOMASTERLINK pingd is no master for replicas of Redis. End this on the replica with REPLICAOF NO ONE;" +
	" to copy the data: pingd backup dump.rdb --format=rdb --join=HOST"

func refuseReplica(w *resp.Writer) { w.Fail(msgNoMaster) }

// replConf is REPLCONF name value [name value ...].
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

// sendRDB is SYNC. After REPLCONF rdb-only 1, which redis-cli --rdb sends, the reply is all data
// as an RDB file between two marks. An error in the middle closes the connection, so that the
// client knows that the file is incomplete.
func (c *conn) sendRDB([][]byte) {
	if !c.rdbOnly {
		c.Fail(msgNoMaster)
		return
	}
	if text := c.checkCanStream("SYNC"); text != "" {
		c.Fail(text)
		return
	}
	mark, begun := randomID(), false
	w := bufio.NewWriterSize(writerFunc(func(b []byte) (int, error) {
		if !begun { // an error before the first byte of the file has a reply
			begun = true
			c.Out = append(c.Out, "$EOF:"+mark+"\r\n"...)
			if err := c.writeOutput(); err != nil {
				return 0, err
			}
		}
		return len(b), c.writeStreamChunk(b)
	}), 64<<10)
	err := c.srv.writeRDB(c.ctx, w, false)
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
	c.quit = true // there is no replication after the file
	log := c.srv.log.With("client", c.ID, "addr", c.Addr)
	if err != nil {
		log.Warn("sending the data as an RDB file failed", "err", err)
		return
	}
	c.srv.saves.recordBackup()
	log.Info("sent the data as an RDB file")
}

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(b []byte) (int, error) { return f(b) }
