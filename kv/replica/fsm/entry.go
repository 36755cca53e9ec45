package fsm

import (
	"encoding/json"
	"errors"
	"fmt"

	"pingd/kv/engine"
	"pingd/kv/spec"
)

// Version is the newest log format version that this program supports. Decoder accepts every
// version from 1 to Version.
//
// All versions have the same encoding, except that batches include a budget from engine.BudgetLevel
// on. The version says which commands and which behavior an entry relies on (see spec.Level). An
// older program therefore refuses the entry instead of applying it differently. Entries are written
// with the lowest possible version, so that older programs can read them.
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

// Origin identifies a group by the node that created it, the process of that node, and a sequence
// number within that process.
type Origin struct {
	Node        string
	Incarnation uint64
	Number      uint64

	// Oldest is the lowest number for which the node is still waiting. Groups with lower numbers
	// are never sent again, so their stored replies can be dropped.
	Oldest uint64
}

// Group is a list of commands from one origin. They are applied in order, as one step.
type Group struct {
	Origin Origin
	Cmds   []engine.Command
}

// Entry is one decoded log entry. Payload is set unless Kind is KindBatch.
type Entry struct {
	Version uint8 // the log format version; equal to Stamp.Level
	Kind    Kind
	Stamp   engine.Stamp
	Groups  []Group
	Payload []byte
}

// ParseMemberRecord returns the member record in an encoded entry. ok is false for any other entry.
func ParseMemberRecord(data []byte) (n NodeInfo, ok bool) {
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
