package tracking

import (
	"slices"

	"pingd/kv/resp"
)

// Client is a connection that gets messages. Its methods must be safe for concurrent use, and
// Push must neither block nor keep the message.
type Client interface {
	RESP3() bool
	Subscribes() bool     // to a channel or pattern
	Sees(key []byte) bool // may learn that the key exists
	Push(message []byte)  // encoded for RESP2
}

// Tracker is the tracking state of one connection. Create it with Table.NewTracker. Only the
// goroutine of the connection may call its methods, except State.
type Tracker struct {
	table *Table
	id    int64
	self  Client
	opt   options // changed with the table locked
	on    bool    // changed with the table locked

	caching bool // CLIENT CACHING applies to the current command or transaction

	// Guarded by the table's lock.
	keys   map[*tracked]struct{}
	busy   bool // between Begin and End
	held   []message
	size   int  // bytes of held
	broken bool // the target of REDIRECT has ended
}

// message invalidates keys, or all keys if that is nil.
type message struct{ keys []string }

// maxHeld limits the bytes of held messages. Beyond it one message invalidates all keys.
const maxHeld = 1 << 20

// On reports whether tracking is on.
func (t *Tracker) On() bool { return t.on }

// NoLoop returns the client ID to mark the connection's writes with, so that it gets no
// messages about them, or 0.
func (t *Tracker) NoLoop() uint64 {
	if t.on && t.opt.noLoop {
		return uint64(t.id)
	}
	return 0
}

// Tracks reports whether to record the keys of a read-only command.
func (t *Tracker) Tracks() bool {
	switch {
	case !t.on || t.opt.bCast:
		return false
	case t.opt.optIn:
		return t.caching
	case t.opt.optOut:
		return !t.caching
	}
	return true
}

// EndCaching ends the effect of CLIENT CACHING, after the next command has run.
func (t *Tracker) EndCaching() { t.caching = false }

// ClientTracking is CLIENT TRACKING on|off [option ...].
func (t *Tracker) ClientTracking(w *resp.Writer, args [][]byte) {
	o, errText := parseOptions(args[3:], func(id int64) bool { return t.table.client(id) != nil })
	if errText == "" {
		switch word := string(args[2]); {
		case equalFold(word, "on"):
			errText = o.conflict(t.on, &t.opt)
			if errText == "" {
				t.table.turnOn(t, o)
			}
		case equalFold(word, "off"):
			t.table.TurnOff(t)
		default:
			errText = resp.MsgSyntax
		}
	}
	if errText != "" {
		w.Fail(errText)
		return
	}
	w.OK()
}

// ClientCaching is CLIENT CACHING yes|no.
func (t *Tracker) ClientCaching(w *resp.Writer, args [][]byte) {
	const only = " is only valid when tracking is enabled in "
	yes, no := equalFold(string(args[2]), "yes"), equalFold(string(args[2]), "no")
	switch {
	case !t.on:
		w.Fail("ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT mode enabled")
	case yes && !t.opt.optIn:
		w.Fail("ERR CLIENT CACHING YES" + only + "OPTIN mode.")
	case no && !t.opt.optOut:
		w.Fail("ERR CLIENT CACHING NO" + only + "OPTOUT mode.")
	case !yes && !no:
		w.Fail(resp.MsgSyntax)
	default:
		t.caching = true
		w.OK()
	}
}

// ClientGetRedir is CLIENT GETREDIR.
func (t *Tracker) ClientGetRedir(w *resp.Writer) { w.Int(t.redirect()) }

// redirect returns the ID of the connection that gets the messages: 0 = this one, -1 = none,
// tracking is off.
func (t *Tracker) redirect() int64 {
	if !t.on {
		return -1
	}
	return t.opt.redirect
}

// ClientTrackingInfo is CLIENT TRACKINGINFO.
func (t *Tracker) ClientTrackingInfo(w *resp.Writer) {
	flags := []string{"off"}
	if t.on {
		flags[0] = "on"
		for _, f := range []struct {
			word string
			set  bool
		}{
			{"bcast", t.opt.bCast},
			{"optin", t.opt.optIn},
			{"caching-yes", t.opt.optIn && t.caching},
			{"optout", t.opt.optOut},
			{"caching-no", t.opt.optOut && t.caching},
			{"noloop", t.opt.noLoop},
			{"broken_redirect", t.State().Broken},
		} {
			if f.set {
				flags = append(flags, f.word)
			}
		}
	}
	w.Map(3)
	w.BulkString("flags")
	w.Set(len(flags))
	for _, f := range flags {
		w.BulkString(f)
	}
	w.BulkString("redirect")
	w.Int(t.redirect())
	w.BulkString("prefixes")
	w.Strings(t.opt.prefixes)
}

// State is the tracking state in CLIENT LIST.
type State struct {
	On, BCast, Broken bool
	Redirect          int64 // -1 = tracking is off
}

// State returns the current state. It is safe for concurrent use.
func (t *Tracker) State() State {
	t.table.mu.Lock()
	defer t.table.mu.Unlock()
	return State{t.on, t.opt.bCast, t.broken, t.redirect()}
}

// Begin records keys before the connection reads them. Until End messages are held, because
// they must follow the replies. Begin may be called several times before End.
func (t *Tracker) Begin(keys []string) {
	if !t.on {
		return
	}
	t.table.begin(t, keys)
}

// End sends the messages held since Begin.
func (t *Tracker) End() {
	if t.on {
		t.table.end(t)
	}
}

// notify sends a message, or holds it between Begin and End. The table is locked.
func (t *Tracker) notify(m message) {
	if !t.busy {
		t.send(m)
		return
	}
	for _, k := range m.keys {
		t.size += len(k) + 32
	}
	switch {
	case len(t.held) == 1 && t.held[0].keys == nil: // invalidates all keys already
	case m.keys == nil || t.size > maxHeld:
		t.held, t.size = []message{{}}, 0
	default:
		t.held = append(t.held, m)
	}
}

// send sends a message to the connection or its target of REDIRECT. The table is locked.
func (t *Tracker) send(m message) {
	to := t.self
	if t.opt.redirect != 0 {
		if to = t.table.client(t.opt.redirect); to == nil {
			t.broken = true
			if t.self.RESP3() {
				t.self.Push(redirectBroken(t.opt.redirect))
			}
			return
		}
	}
	switch {
	case to.RESP3():
		to.Push(invalidate(m.keys))
	case to != t.self && to.Subscribes():
		to.Push(channelMessage(m.keys, t.self.RESP3()))
	}
}

func (t *Tracker) addPrefixes(prefixes []string) {
	if len(prefixes) == 0 {
		prefixes = []string{""}
	}
	for _, p := range prefixes {
		if !slices.Contains(t.opt.prefixes, p) {
			t.opt.prefixes = append(t.opt.prefixes, p)
		}
	}
	slices.Sort(t.opt.prefixes)
}
