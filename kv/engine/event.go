package engine

import "pingd/kv/spec"

// EventClass is a class of keyspace events. Its value is a letter of Redis's setting
// notify-keyspace-events.
type EventClass uint8

// These are the event classes. Key misses (m) are never reported, and new keys only after
// ReportNewKeys.
const (
	ClassGeneric EventClass = 'g' // del, expire, rename_from ...
	ClassString  EventClass = '$'
	ClassList    EventClass = 'l'
	ClassSet     EventClass = 's'
	ClassHash    EventClass = 'h'
	ClassZSet    EventClass = 'z'
	ClassStream  EventClass = 't'
	ClassExpired EventClass = 'x'
	ClassEvicted EventClass = 'e'
	ClassNew     EventClass = 'n'

	// ClassSilent events are not published to subscribers. They only wake blocked clients.
	ClassSilent EventClass = 0
)

// Event is one change of the keyspace. Key and Name are as in Redis's keyspace
// notifications; a flush is reported with the name flushall or flushdb and a nil
// Key. Key is valid during the callback only.
type Event struct {
	DB    uint8
	Class EventClass
	Name  string
	Key   []byte

	// Client is the ID of the client that caused the event if it is connected to this node, and
	// otherwise 0.
	Client uint64
}

// Notify records an event in the current database.
func (c *Call) Notify(class EventClass, name string, key []byte) {
	c.NotifyIn(c.DB, class, name, key)
}

// NotifyIn records an event in the given database.
func (c *Call) NotifyIn(db uint8, class EventClass, name string, key []byte) {
	// The memory of an event counts toward the command's budget. "new" events are exempt: each node
	// decides for itself whether to report them, but all replicas must compute the same cost.
	if class != ClassNew {
		c.meter.bytes += int64(eventBytes + len(key))
	}
	if c.Events != nil {
		*c.Events = append(*c.Events, Event{DB: db, Class: class, Name: name, Key: key, Client: c.Client})
	}
}

// noteCreated checks that the client's ACL rules allow it to create the key, and records the "new"
// event. It must precede the event of the command that creates the key.
func (c *Call) noteCreated(db uint8, key []byte) {
	c.guardCreate(key)
	if c.newKeys {
		c.NotifyIn(db, ClassNew, "new", key)
	}
}

// ReportNewKeys sets whether creating a key causes a "new" event.
func (e *Engine) ReportNewKeys(on bool) { e.newKeys.Store(on) }

// OnEvents sets a function that is called with the events of each Apply that has any, in the
// order of the log and without locks. It must neither block nor retain the slice or the keys
// in it. Set it before the first Apply.
func (e *Engine) OnEvents(fn func([]Event)) { e.onEvents = fn }

// OnRestore sets a function that is called after Restore, which causes no events. Set it
// before the first Restore.
func (e *Engine) OnRestore(fn func()) { e.onRestore = fn }

// Message is a Pub/Sub message that a script has published.
type Message struct{ Channel, Payload []byte }

// OnMessages sets a function that is called with the messages that the scripts of an Apply have
// published, if any, in order. The function may keep them. Call OnMessages before the first Apply.
func (e *Engine) OnMessages(fn func([]Message)) { e.onMessages = fn }

// ScriptCall is a command that a script has called.
type ScriptCall struct {
	DB   uint8
	Spec *spec.Command
	Args [][]byte // valid during the call

	Refused bool // it did not run
	Failed  bool // its reply is an error
}

// ScriptRun describes a script or function that has been running for a few milliseconds.
type ScriptRun struct {
	Function string   // the function's name, or "" for a script
	Args     [][]byte // the EVAL or FCALL command; valid during the call
}

// ScriptObserver is notified of the activity of scripts on this node. Its methods must not block,
// and may be called from several goroutines.
type ScriptObserver interface {
	// Called reports a command after it has run.
	Called(ScriptCall)
	// Working is called every few milliseconds while a script runs, and returns true to kill the
	// script. mayEnd is set if the script can be killed without making the replicas diverge;
	// otherwise the result is ignored. started describes the run in the first call for each run,
	// and is nil in later calls.
	Working(started *ScriptRun, mayEnd bool) (end bool)
	// Ended is called when a run that was reported to Working finishes.
	Ended()
	// Caught reports a command's error that did not become the reply of the script.
	Caught(text string)
}

// ObserveScripts sets the observer of the commands of scripts. Call it before the first Apply.
func (e *Engine) ObserveScripts(o ScriptObserver) { e.scriptObserver = o }
