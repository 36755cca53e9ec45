package sentinel

import (
	"context"

	"pingd/kv/resp/session"
)

// aclCommands returns the subcommands of ACL, which Sentinel has since Redis 6.2. Package session,
// which the store shares, implements them; onSession adapts its methods to handlers.
func aclCommands() map[string]command {
	return map[string]command{
		"deluser": {arity: -3, run: onSession((*session.Session).ACLChange)},
		"getuser": {arity: 3, run: onSession((*session.Session).ACLGetUser)},
		"help":    {arity: 2, run: func(c *client, _ context.Context, _ [][]byte) { c.Help("ACL", aclHelp...) }},
		"list":    {arity: 2, run: onSession((*session.Session).ACLList)},
		"load":    {arity: 2, run: onSession((*session.Session).ACLFile)},
		"log":     {arity: -2, run: onSession((*session.Session).ACLLog)},
		"save":    {arity: 2, run: onSession((*session.Session).ACLFile)},
		"setuser": {arity: -3, run: onSession((*session.Session).ACLChange)},
		"users":   {arity: 2, run: onSession((*session.Session).ACLUsers)},
		"whoami":  {arity: 2, run: onSession((*session.Session).ACLWhoAmI)},
	}
}

// aclHelp is the reply to ACL HELP: each subcommand, followed by its description.
var aclHelp = []string{
	"GETUSER <username>", "    Get the user's details.",
	"LIST", "    Show the user in the form of a configuration file.",
	"LOG [<count> | RESET]", "    Always empty.",
	"USERS", "    List the one user, default.",
	"WHOAMI", "    Return the user of the connection.",
}
