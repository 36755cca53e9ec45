package fsm

import (
	"encoding/binary"

	"pingd/kv/engine"
	"pingd/kv/spec"
)

// Decoder decodes log entries and lists of commands. Its results share memory with the input and
// are valid only until the next call. In exchange it copies nothing and, once its buffers have
// grown, allocates almost nothing. The zero value is ready for use. A Decoder is not safe for
// concurrent use.
type Decoder struct {
	groups []Group
	cmds   []engine.Command
	args   [][]byte

	rest    []byte // the rest of the input
	problem string // the first error; all later reads return zero values
}

// Entry decodes one log entry. Its errors wrap ErrFormat or ErrVersion.
func (d *Decoder) Entry(b []byte) (Entry, error) {
	d.reset(b)
	version := d.byte()
	if version == 0 || version > Version {
		return Entry{}, ErrVersion
	}
	e := Entry{Version: version, Kind: Kind(d.byte())}
	e.Stamp.Level = version
	e.Stamp.UnixMilli = d.varint()
	if s := d.take(8); s != nil {
		e.Stamp.Seed = binary.LittleEndian.Uint64(s)
	}
	switch e.Kind {
	case KindMember, KindRemoveMember:
		e.Payload = d.rest
	case KindBatch:
		if version >= engine.BudgetLevel {
			e.Stamp.Budget = engine.Budget{Steps: d.readBudgetField(), Bytes: d.readBudgetField(), MaxMemory: d.readBudgetField(), Used: d.readBudgetField()}
		}
		n := d.readCount(MaxGroups)
		for range n {
			d.groups = append(d.groups, d.readGroup())
		}
		e.Groups = d.groups
		if d.problem == "" && len(d.rest) > 0 {
			d.fail("bytes after the last group")
		}
	default:
		d.fail("unknown kind")
	}
	if d.problem != "" {
		return Entry{}, formatError(d.problem)
	}
	return e, nil
}

// Group decodes one group, as nodes send it to the leader. Its errors wrap ErrFormat.
func (d *Decoder) Group(b []byte) (Group, error) {
	d.reset(b)
	g := d.readGroup()
	return g, d.finish()
}

// Commands decodes the result of AppendCommands. Its errors wrap ErrFormat.
func (d *Decoder) Commands(b []byte) ([]engine.Command, error) {
	d.reset(b)
	cmds := d.readCommands(0 /* depth */)
	return cmds, d.finish()
}

// ParseReplies decodes the result of AppendReplies. The replies share memory with b. Errors wrap
// ErrFormat.
func ParseReplies(b []byte) (*engine.Replies, error) {
	d := Decoder{rest: b}
	n := d.readCount(len(b))
	out := &engine.Replies{Ends: make([]int, 0, n)}
	end := 0
	for range n {
		end += d.readCount(len(b))
		out.Ends = append(out.Ends, end)
	}
	if d.problem == "" && end != len(d.rest) {
		d.fail("length of replies does not match")
	}
	out.Buf = d.rest
	if d.problem != "" {
		return nil, formatError(d.problem)
	}
	return out, nil
}

func (d *Decoder) reset(b []byte) {
	// Old references would keep a large entry in memory.
	clear(d.groups)
	clear(d.cmds)
	clear(d.args)
	d.groups, d.cmds, d.args = d.groups[:0], d.cmds[:0], d.args[:0]
	d.rest, d.problem = b, ""
}

func (d *Decoder) finish() error {
	if d.problem == "" && len(d.rest) > 0 {
		d.fail("bytes after the end")
	}
	if d.problem != "" {
		return formatError(d.problem)
	}
	return nil
}

func (d *Decoder) readGroup() Group {
	var g Group
	name := d.bytes()
	if len(name) > MaxName {
		d.fail("node name too long")
	}
	g.Origin = Origin{Node: string(name), Incarnation: d.uvarint(), Number: d.uvarint(), Oldest: d.uvarint()}
	g.Cmds = d.readCommands(0 /* depth */)
	return g
}

// readCommands reads a list of commands into d.cmds. depth is 1 inside a transaction. The commands
// of transactions are appended to d.cmds too, so the space for the complete list is reserved first.
func (d *Decoder) readCommands(depth int) []engine.Command {
	n := d.readCount(len(d.rest) / minCommandBytes)
	from := len(d.cmds)
	for range n {
		d.cmds = append(d.cmds, engine.Command{})
	}
	list := d.cmds[from : from+n : from+n]
	for i := range list {
		d.readCommand(&list[i], depth)
		if d.problem != "" {
			return nil
		}
	}
	return list
}

// minCommandBytes is the size of the shortest command: one byte each for shape, database, protocol
// and a count.
const minCommandBytes = 4

// readCommand reads one command into c. Its first byte is its shape, combined with the flags
// withClient and withRights, which announce optional fields.
func (d *Decoder) readCommand(c *engine.Command, depth int) {
	shape := d.byte()
	c.DB, c.Proto = d.byte(), d.byte()
	if c.DB >= engine.Databases {
		d.fail("database out of range")
		return
	}
	if shape&withClient != 0 {
		c.Client = d.uvarint()
		if c.Client == 0 {
			d.fail("client number is missing")
			return
		}
	}
	if shape&withRights != 0 {
		c.Rights = string(d.bytes())
		if c.Rights == "" {
			d.fail("rights are missing")
			return
		}
	}
	switch shape &^ (withClient | withRights) {
	case shapeArgs:
		args := d.readArgs()
		c.SetArgs(spec.Find(args), args)
	case shapeLiteral:
		c.Literal = d.bytes()
	case shapeTxn:
		if depth > 0 {
			d.fail("transaction within a transaction")
			return
		}
		c.Txn = d.readTxn(depth)
	default:
		d.fail("unknown shape of a command")
	}
}

func (d *Decoder) readArgs() [][]byte {
	n := d.readCount(len(d.rest))
	from := len(d.args)
	for range n {
		a := d.bytes()
		if d.problem != "" {
			return nil
		}
		d.args = append(d.args, a)
	}
	return d.args[from:len(d.args):len(d.args)]
}

func (d *Decoder) readTxn(depth int) *engine.Txn {
	t := &engine.Txn{}
	const minWatchBytes = 3 // database, version and key length
	if n := d.readCount(len(d.rest) / minWatchBytes); n > 0 {
		t.Watch = make([]engine.Watch, n)
	}
	for i := range t.Watch {
		w := &t.Watch[i]
		w.DB, w.Version, w.Key = d.byte(), d.uvarint(), d.bytes()
		if w.DB >= engine.Databases {
			d.fail("database out of range")
		}
		if d.problem != "" {
			return nil
		}
	}
	t.Cmds = d.readCommands(depth + 1)
	return t
}

// fail records the first problem, and discards the rest of the input.
func (d *Decoder) fail(what string) {
	if d.problem == "" {
		d.problem, d.rest = what, nil
	}
}

// take reads the next n bytes. It returns nil if there are fewer.
func (d *Decoder) take(n int) []byte {
	if n > len(d.rest) {
		d.fail("unexpected end")
		return nil
	}
	b := d.rest[:n:n]
	d.rest = d.rest[n:]
	return b
}

func (d *Decoder) byte() byte {
	if b := d.take(1); b != nil {
		return b[0]
	}
	return 0
}

func (d *Decoder) uvarint() uint64 {
	v, n := binary.Uvarint(d.rest)
	if n <= 0 {
		d.fail("bad number")
		return 0
	}
	d.rest = d.rest[n:]
	return v
}

func (d *Decoder) varint() int64 {
	v, n := binary.Varint(d.rest)
	if n <= 0 {
		d.fail("bad number")
		return 0
	}
	d.rest = d.rest[n:]
	return v
}

// readBudgetField reads a number of steps or bytes, which must not be negative.
func (d *Decoder) readBudgetField() int64 {
	v := d.varint()
	if v < 0 {
		d.fail("negative budget")
		return 0
	}
	return v
}

// readCount reads the number of items that follow. Callers derive limit from the remaining input,
// so that a corrupt count cannot cause a large allocation.
func (d *Decoder) readCount(limit int) int {
	v := d.uvarint()
	if v > uint64(limit) {
		d.fail("count too large")
		return 0
	}
	return int(v)
}

// bytes reads a string that is prefixed with its length.
func (d *Decoder) bytes() []byte { return d.take(d.readCount(len(d.rest))) }
