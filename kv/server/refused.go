package server

import (
	"strings"
)

// refusedCommands returns handlers for the commands that clients may not run. Their error replies
// say what to do instead.
func refusedCommands() handlers {
	texts := map[string]string{
		"shutdown": "stop the process with SIGTERM, which transfers leadership first",
		"failover": "use PINGD TRANSFER [name] or SENTINEL FAILOVER",
	}
	list := handlers{}
	for name, advice := range texts {
		list[name] = refuse(notSupported(strings.ToUpper(name), advice))
	}
	list["cluster"] = refuse("ERR This instance has cluster support disabled")

	// Only the nodes themselves may put the following commands into the log. PINGD.FULL wraps a script
	// that runs although memory is full, PINGD.FOLLOW carries the writes of a migration from Redis,
	// PINGD.EXTEND follows a stall of the log, and PINGD.USER and PINGD.USERS implement the ACL commands.
	list["pingd.full"] = refuse("ERR send the script alone")
	list["pingd.follow"] = refuse("ERR use REPLICAOF")
	list["pingd.extend"] = refuse("ERR renew the leases through etcd's API")
	list["pingd.user"] = refuse("ERR use ACL SETUSER and ACL DELUSER")
	list["pingd.users"] = refuse("ERR use ACL LIST")
	return list
}

// refuse returns a handler that always replies with an error.
func refuse(text string) handler {
	return handler{run: func(c *conn, _ [][]byte) { c.Fail(text) }}
}

// notSupported returns the error reply of a command that pingd does not support.
func notSupported(what, advice string) string {
	return "ERR " + what + " is not supported: " + advice
}
