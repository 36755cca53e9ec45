package tracking

import (
	"slices"
	"strings"

	"pingd/kv/resp"
)

// Client is a connection that can receive invalidation messages. Its methods must be safe for
// concurrent use.
type Client interface {
	RESP3() bool          // reports whether the connection uses RESP3
	Subscribes() bool     // reports whether it subscribes to a channel or pattern
	Sees(key []byte) bool // reports whether the client may learn that the key exists
	Push(message []byte)  // queues a RESP2-encoded message; must not block or retain it
}

// Tracker is the tracking state of one connection. Create it with Table.NewTracker. Only the
// connection's goroutine may call its methods, except for State.
type Tracker struct {
	table *Table
	id    int64
	self  Client

	// The connection's goroutine writes these fields with table.mu held, and reads them without.
	opt options
	on  bool

	caching bool // CLIENT CACHING applies to the current command or transaction

	// table.mu protects the remaining fields.
	keys           map[*trackedKey]struct{}
	holding        bool // between Begin and End
	held           []message
	heldBytes      int  // the estimated size of held
	redirectBroken bool // the target of REDIRECT has disconnected
}

// message invalidates the given keys, or all keys if keys is nil.
type message struct{ keys []string }

const (
	// maxHeldBytes limits the messages that a tracker holds back. Beyond the limit, they are
	// replaced by one message that invalidates all keys.
	maxHeldBytes = 1 << 20
	// keyOverhead is the estimated size of a held key, excluding its name.
	keyOverhead = 32
)

// On reports whether tracking is on.
func (t *Tracker) On() bool { return t.on }

// NoLoop returns the value for engine.Command.Client. With NOLOOP it is the client's ID, which lets
// the Table recognize the client's own writes. Otherwise it is 0.
func (t *Tracker) NoLoop() uint64 {
	if t.on && t.opt.noLoop {
		return uint64(t.id)
	}
	return 0
}

// Tracks reports whether the keys of the next read-only command must be recorded.
func (t *Tracker) Tracks() bool {
	switch {
	case !t.on || t.opt.broadcast:
		return false
	case t.opt.optIn:
		return t.caching
	case t.opt.optOut:
		return !t.caching
	}
	return true
}

// EndCaching ends the effect of CLIENT CACHING. Call it after the command that follows CLIENT
// CACHING.
func (t *Tracker) EndCaching() { t.caching = false }

// ClientTracking implements CLIENT TRACKING ON|OFF [option ...].
func (t *Tracker) ClientTracking(w *resp.Writer, args [][]byte) {
	o, errText := parseOptions(args[3:], func(id int64) bool { return t.table.client(id) != nil })
	if errText == "" {
		switch word := string(args[2]); {
		case strings.EqualFold(word, "on"):
			errText = o.checkConflicts(t.on, &t.opt)
			if errText == "" {
				t.table.turnOn(t, o)
			}
		case strings.EqualFold(word, "off"):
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

// ClientCaching implements CLIENT CACHING YES|NO.
func (t *Tracker) ClientCaching(w *resp.Writer, args [][]byte) {
	const only = " is only valid when tracking is enabled in "
	yes, no := strings.EqualFold(string(args[2]), "yes"), strings.EqualFold(string(args[2]), "no")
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

// ClientGetRedir implements CLIENT GETREDIR.
func (t *Tracker) ClientGetRedir(w *resp.Writer) { w.Int(t.redirectID()) }

// redirectID returns the ID of the connection that receives the messages. It returns 0 for this
// connection and -1 if tracking is off.
func (t *Tracker) redirectID() int64 {
	if !t.on {
		return -1
	}
	return t.opt.redirect
}

// ClientTrackingInfo implements CLIENT TRACKINGINFO.
func (t *Tracker) ClientTrackingInfo(w *resp.Writer) {
	flags := []string{"off"}
	if t.on {
		flags[0] = "on"
		for _, f := range []struct {
			word string
			set  bool
		}{
			{"bcast", t.opt.broadcast},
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
	w.Int(t.redirectID())
	w.BulkString("prefixes")
	w.Strings(t.opt.prefixes)
}

// State is the tracking state that CLIENT LIST shows.
type State struct {
	On, BCast, Broken bool
	Redirect          int64 // as in the reply to CLIENT GETREDIR
}

// State returns the current state. It is safe for concurrent use.
func (t *Tracker) State() State {
	t.table.mu.Lock()
	defer t.table.mu.Unlock()
	return State{On: t.on, BCast: t.opt.broadcast, Broken: t.redirectBroken, Redirect: t.redirectID()}
}

// Begin records keys before the connection reads them. Messages are held back until End, because
// they must follow the replies. Begin may be called several times before End.
func (t *Tracker) Begin(keys []string) {
	if !t.on {
		return
	}
	t.table.beginRead(t, keys)
}

// End sends the messages held since Begin.
func (t *Tracker) End() {
	if t.on {
		t.table.endRead(t)
	}
}

// notify sends a message, or holds it back between Begin and End. The caller holds table.mu.
func (t *Tracker) notify(m message) {
	if !t.holding {
		t.send(m)
		return
	}
	for _, k := range m.keys {
		t.heldBytes += len(k) + keyOverhead
	}
	switch {
	case len(t.held) == 1 && t.held[0].keys == nil: // the held message already invalidates all keys
	case m.keys == nil || t.heldBytes > maxHeldBytes:
		t.held, t.heldBytes = []message{{}}, 0
	default:
		t.held = append(t.held, m)
	}
}

// stopHolding returns the held messages and makes notify send again. The caller holds table.mu.
func (t *Tracker) stopHolding() []message {
	held := t.held
	t.holding = false
	t.held, t.heldBytes = nil, 0
	return held
}

// send sends a message to the connection or to the target of its REDIRECT. A RESP2 connection can
// receive only redirected messages, and only while it is subscribed. The caller holds table.mu.
func (t *Tracker) send(m message) {
	to := t.self
	if t.opt.redirect != 0 {
		to = t.table.client(t.opt.redirect)
		if to == nil {
			t.redirectBroken = true
			if t.self.RESP3() {
				t.self.Push(redirectBrokenMessage(t.opt.redirect))
			}
			return
		}
	}
	switch {
	case to.RESP3():
		to.Push(pushMessage(m.keys))
	case to != t.self && to.Subscribes():
		to.Push(channelMessage(m.keys, t.self.RESP3()))
	}
}

// addPrefixes adds prefixes for BCAST mode. No prefixes means the empty prefix, which matches all
// keys.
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
