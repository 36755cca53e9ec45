package server

import (
	"strings"

	"pingd/kv/resp"
)

// clientHelp implements CLIENT HELP.
func clientHelp(w *resp.Writer) {
	w.Help("CLIENT", strings.Split(strings.TrimSpace(`
CACHING (YES|NO)
    Choose whether to track the keys of the next command (see TRACKING).
CAPA <capability> [<capability> ...]
    Accepted without effect.
GETNAME
    Return the name of the connection.
GETREDIR
    Return the ID of the connection that gets invalidation messages.
ID
    Return the ID of the connection.
INFO
    Describe the connection.
KILL <ip:port>
    Close the connection from an address.
KILL <option> <value> [<option> <value> ...]
    Close connections. Options: ADDR, LADDR, TYPE, USER, ID, MAXAGE, SKIPME.
LIST [TYPE <type> | ID <id> [<id> ...]]
    Describe the connections of this node.
NO-EVICT (ON|OFF)
    Keep the connection open if it stalls while other clients need its memory.
NO-TOUCH (ON|OFF)
    Accepted without effect.
PAUSE <milliseconds> [WRITE|ALL]
    Delay commands of all clients.
REPLY (ON|OFF|SKIP)
    Choose whether commands get replies.
SETINFO (LIB-NAME|LIB-VER) <value>
    Set the name or version of the client library.
SETNAME <name>
    Name the connection.
TRACKING (ON|OFF) [REDIRECT <id>] [BCAST] [PREFIX <prefix> ...] [OPTIN] [OPTOUT] [NOLOOP]
    Send a message when a key that the connection has read changes.
TRACKINGINFO
    Return the options of TRACKING.
UNBLOCK <id> [TIMEOUT|ERROR]
    Interrupt the blocked command of a connection.
UNPAUSE
    End PAUSE.`), "\n")...)
}
