package engine

import "pingd/kv/spec"

// EventClass is a class of keyspace events: a letter of Redis's setting
// notify-keyspace-events.
type EventClass uint8

// The classes. Key misses (m) are not reported, new keys only after ReportNewKeys.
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

	// Not published to subscribers: it unblocks clients that wait.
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

	// Client is Command.Client if the command came from this node, else 0.
	Client uint64
}

// Notify adds an event of the current database.
func (c *Call) Notify(class EventClass, name string, key []byte) {
	c.NotifyIn(c.DB, class, name, key)
}

// NotifyIn adds an event.
func (c *Call) NotifyIn(db uint8, class EventClass, name string, key []byte) {
	if class != ClassNew { // whether these are reported differs between replicas
		c.meter.bytes += int64(eventBytes + len(key))
	}
	if c.Events != nil {
		*c.Events = append(*c.Events, Event{DB: db, Class: class, Name: name, Key: key, Client: c.Client})
	}
}

// created reports a new key, before the event of the command that made it.
func (c *Call) created(db uint8, key []byte) {
	c.guardCreate(key)
	if c.newKeys {
		c.NotifyIn(db, ClassNew, "new", key)
	}
}

// ReportNewKeys sets whether each new key has an event of its own.
func (e *Engine) ReportNewKeys(on bool) { e.newKeys.Store(on) }

// OnEvents sets a function that is called with the events of each Apply that has any, in the
// order of the log and without locks. It must neither block nor retain the slice or the keys
// in it. Set it before the first Apply.
func (e *Engine) OnEvents(fn func([]Event)) { e.onEvents = fn }

// OnRestore sets a function that is called after Restore, which causes no events. Set it
// before the first Restore.
func (e *Engine) OnRestore(fn func()) { e.onRestore = fn }

// Message is what a script has published.
type Message struct{ Channel, Payload []byte }

// OnMessages sets a function that is called with the messages that the scripts of an Apply
// have published, if any, in their order. It may keep them. Call OnMessages before the first
// Apply.
func (e *Engine) OnMessages(fn func([]Message)) { e.onMessages = fn }

// ScriptCall is a command that a script has called.
type ScriptCall struct {
	DB   uint8
	Spec *spec.Command
	Args [][]byte // valid during the call

	Refused bool // it did not run
	Failed  bool // its reply is an error
}

// ScriptRun is a script or function that has run for some milliseconds.
type ScriptRun struct {
	Function string   // its name, "" for a script
	Args     [][]byte // of the command that runs it; valid during the call
}

// ScriptObserver is called with what scripts do on this node. Its methods must not block, and are called
// by several goroutines.
type ScriptObserver interface {
	// Called reports a command after it has run.
	Called(ScriptCall)
	// Working is called every some milliseconds while a script runs, and reports whether it
	// shall end. It does only if it may: otherwise replicas would differ. started is set in the
	// first call for each run, for which Ended is called later.
	Working(started *ScriptRun, mayEnd bool) (end bool)
	Ended()
	// Caught reports an error of a command that is not the reply of the whole script.
	Caught(text string)
}

// ObserveScripts sets the observer of the commands of scripts. Call it before the first Apply.
func (e *Engine) ObserveScripts(o ScriptObserver) { e.scripts = o }
