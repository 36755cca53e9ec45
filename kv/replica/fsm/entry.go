package fsm

import (
	"encoding/json"
	"errors"
	"fmt"

	"pingd/kv/engine"
	"pingd/kv/spec"
)

// Version is the newest version of entries. All versions have the same format, except that a batch
// has a budget from engine.BudgetLevel on. The version is the level of the entry's commands (see spec.Level), so that a program that
// does not know them refuses the entry instead of applying it differently. Decoder
// accepts every version from 1. Entries are written with the lowest possible one, so
// that earlier programs can read them.
var Version = spec.Level

// Kind is the kind of an entry.
type Kind uint8

// The kinds of entries.
const (
	KindBatch        Kind = 1 // commands for the engine; without groups it only advances log time
	KindMember       Kind = 2 // the record of a member, a NodeInfo as JSON
	KindRemoveMember Kind = 3 // removes a member; the payload is its name
)

// Limits of decoded entries.
const (
	MaxName   = 255     // bytes of a node name
	MaxGroups = 1 << 16 // groups in one entry
)

// Errors of Decoder.
var (
	ErrFormat  = errors.New("malformed log entry")
	ErrVersion = errors.New("log entry of an unknown version")
)

// Origin identifies a group: the node that made it, the process of that node, and the
// number that the process gave it.
type Origin struct {
	Node        string
	Incarnation uint64
	Number      uint64

	// Oldest is the smallest number whose outcome the node does not know yet. Groups
	// with lower numbers are never sent again, so their replies can be dropped.
	Oldest uint64
}

// Group is commands of one origin that are applied in order, as one step.
type Group struct {
	Origin Origin
	Cmds   []engine.Command
}

// Entry is one decoded log entry. Payload is set unless Kind is KindBatch.
type Entry struct {
	Version uint8 // also Stamp.Level
	Kind    Kind
	Stamp   engine.Stamp
	Groups  []Group
	Payload []byte
}

// MemberIn returns the record of a member if data is an entry with one.
func MemberIn(data []byte) (n NodeInfo, ok bool) {
	if len(data) < 2 || Kind(data[1]) != KindMember { // all versions begin with version and kind
		return n, false
	}
	var d Decoder
	e, err := d.Entry(data)
	if err != nil || json.Unmarshal(e.Payload, &n) != nil {
		return NodeInfo{}, false
	}
	return n, n.Name != ""
}

func formatError(what string) error { return fmt.Errorf("%w: %s", ErrFormat, what) }
