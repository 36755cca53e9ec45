package server

import (
	"strings"
)

// refusedCommands returns handlers of commands that pingd does not support. Their replies
// say what to do instead.
func refusedCommands() handlers {
	texts := map[string]string{
		"shutdown": "stop the process with SIGTERM, which transfers leadership first",
		"failover": "use PINGD TRANSFER [name] or SENTINEL FAILOVER",
	}
	list := handlers{}
	for name, why := range texts {
		list[name] = refuse("ERR " + strings.ToUpper(name) + " is not supported: " + why)
	}
	// Only the nodes themselves use these.
	list["pingd.full"] = refuse("ERR send the script alone")
	list["pingd.follow"] = refuse("ERR use REPLICAOF")
	list["pingd.user"] = refuse("ERR use ACL SETUSER and ACL DELUSER")
	list["pingd.users"] = refuse("ERR use ACL LIST")
	list["cluster"] = refuse("ERR This instance has cluster support disabled")
	return list
}

// refuse returns a handler that always replies with an error.
func refuse(text string) handler {
	return handler{run: func(c *conn, _ [][]byte) { c.Fail(text) }}
}

// notSupported returns the error reply of a command that pingd does not support.
func notSupported(what, why string) string {
	return "ERR " + what + " is not supported: " + why
}
