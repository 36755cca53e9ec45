package server

import (
	"net"
	"strconv"
	"strings"

	"pingd/kv/migrate"
	"pingd/kv/resp"
)

// replicaOf implements REPLICAOF host port, which starts a migration, and REPLICAOF NO ONE, which
// stops it. In a migration, the cluster acts as a replica of a Redis server, the source, to copy
// its data and follow its writes. See package migrate.
func (c *conn) replicaOf(args [][]byte) {
	host, port := string(args[1]), string(args[2])
	if strings.EqualFold(host, "no") && strings.EqualFold(port, "one") {
		c.replyOKOrError(c.srv.migrator.Stop(c.ctx))
		return
	}
	if n, err := strconv.Atoi(port); err != nil || n < 1 || n > 65535 {
		c.Fail("ERR Invalid master port")
		return
	}
	c.replyOKOrError(c.srv.migrator.Start(c.ctx, net.JoinHostPort(host, port), migrate.Options{}))
}

// pingdFollow implements the three forms of PINGD FOLLOW:
//
//	PINGD FOLLOW                       reports the status of the migration as JSON
//	PINGD FOLLOW url [REPLACE] [SKIP]  starts a migration
//	PINGD FOLLOW SWITCH                makes the cluster take over from the source
//
// REPLACE starts even if the cluster has keys, which are deleted. SKIP leaves out the keys and
// commands that the store does not support.
func (c *conn) pingdFollow(args [][]byte) {
	if len(args) == 2 {
		status, _ := migrate.ReadStatus(c.srv.cfg.Store.Engine())
		c.replyJSON(status)
		return
	}
	if len(args) == 3 && strings.EqualFold(string(args[2]), "switch") {
		c.replyOKOrError(c.srv.migrator.Switch(c.ctx))
		return
	}
	var opts migrate.Options
	for _, word := range args[3:] {
		switch strings.ToLower(string(word)) {
		case "replace":
			opts.Replace = true
		case "skip":
			opts.Skip = true
		default:
			c.Fail(resp.MsgSyntax)
			return
		}
	}
	c.replyOKOrError(c.srv.migrator.Start(c.ctx, string(args[2]), opts))
}
