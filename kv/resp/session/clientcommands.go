package session

import (
	"strconv"
	"strings"
	"time"

	"pingd/kv/resp"
)

// ClientLine returns the description of a connection in CLIENT LIST.
func ClientLine(c Conn) string {
	info := c.Info()
	return info.line(time.Now())
}

// ClientInfo implements CLIENT INFO for the connection c.
func ClientInfo(w *resp.Writer, c Conn) {
	w.Verbatim(ClientLine(c) + "\n")
}

// ClientList implements CLIENT LIST [TYPE type | ID id ...].
func (r *Registry) ClientList(w *resp.Writer, args [][]byte) {
	var selected filter
	if errText := selected.parseList(args[2:]); errText != "" {
		w.Fail(errText)
		return
	}
	var b strings.Builder
	now := time.Now()
	for _, c := range r.All() {
		if info := c.Info(); selected.matches(&info) {
			b.WriteString(info.line(now) + "\n")
		}
	}
	w.Verbatim(b.String())
}

// ClientKill implements both forms of CLIENT KILL: with an address, and with filters. It closes the
// selected connections, except for the caller's own. If that is selected too, ClientKill returns
// true, and the caller must close it after sending the reply.
func (r *Registry) ClientKill(w *resp.Writer, caller Conn, args [][]byte) (killsCaller bool) {
	selected := filter{SkipMe: true}
	oldForm := len(args) == 3 // CLIENT KILL host:port
	if oldForm {
		selected = filter{Addr: string(args[2]), None: len(args[2]) == 0}
	} else if errText := selected.parseKill(args[2:], r.KnownUser); errText != "" {
		w.Fail(errText)
		return false
	}
	killed := int64(0)
	for _, c := range r.All() {
		info := c.Info()
		if info.Closing || !selected.matches(&info) || (c == caller && selected.SkipMe) {
			continue
		}
		killed++
		if c == caller {
			killsCaller = true
			continue
		}
		c.End()
	}
	switch {
	case !oldForm:
		w.Int(killed)
	case killed == 0:
		w.Fail("ERR No such client")
	default:
		w.OK()
	}
	return killsCaller
}

// ClientUnblock implements CLIENT UNBLOCK id [TIMEOUT|ERROR].
func (r *Registry) ClientUnblock(w *resp.Writer, args [][]byte) {
	fail := false
	if len(args) > 3 {
		switch mode := strings.ToUpper(string(args[3])); {
		case len(args) > 4:
			w.Fail(resp.MsgSyntax)
			return
		case mode == "ERROR":
			fail = true
		case mode != "TIMEOUT":
			w.Fail("ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR")
			return
		}
	}
	id, err := strconv.ParseInt(string(args[2]), 10, 64)
	if err != nil {
		w.Fail(resp.MsgNotInteger)
		return
	}
	if c := r.Get(id); c != nil && c.Unblock(fail) {
		w.Int(1)
		return
	}
	w.Int(0)
}
