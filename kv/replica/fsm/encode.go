package fsm

import (
	"encoding/binary"

	"pingd/kv/engine"
)

// firstVersion is the oldest log format version, which every node can read. The first byte of each
// entry is its version.
const firstVersion = 1

// AppendBatch appends the header of a batch entry. The caller then appends n groups. stamp.Level
// must be at least the log format version that any of the commands needs. From version
// engine.BudgetLevel on, the header includes the budget that limits the work of the commands.
func AppendBatch(dst []byte, stamp engine.Stamp, n int) []byte {
	dst = append(dst, max(firstVersion, stamp.Level), byte(KindBatch))
	dst = appendStamp(dst, stamp)
	if b := &stamp.Budget; stamp.Level >= engine.BudgetLevel {
		for _, v := range [...]int64{b.Steps, b.Bytes, b.MaxMemory, b.Used} {
			dst = binary.AppendVarint(dst, v)
		}
	}
	return binary.AppendUvarint(dst, uint64(n))
}

// AppendPayload appends a complete entry of a kind other than a batch. Its payload is already
// encoded.
func AppendPayload(dst []byte, kind Kind, stamp engine.Stamp, payload []byte) []byte {
	dst = append(dst, firstVersion, byte(kind))
	dst = appendStamp(dst, stamp)
	return append(dst, payload...)
}

// AppendGroup appends the header of a group. The caller then appends n commands.
func AppendGroup(dst []byte, o Origin, n int) []byte {
	dst = appendBytes(dst, o.Node)
	dst = binary.AppendUvarint(dst, o.Incarnation)
	dst = binary.AppendUvarint(dst, o.Number)
	dst = binary.AppendUvarint(dst, o.Oldest)
	return binary.AppendUvarint(dst, uint64(n))
}

// AppendCommand appends one command.
func AppendCommand(dst []byte, c *engine.Command) []byte {
	switch {
	case c.Txn != nil:
		dst = appendCommandHeader(dst, shapeTxn, c)
		dst = binary.AppendUvarint(dst, uint64(len(c.Txn.Watch)))
		for i := range c.Txn.Watch {
			w := &c.Txn.Watch[i]
			dst = append(dst, w.DB)
			dst = binary.AppendUvarint(dst, w.Version)
			dst = appendBytes(dst, w.Key)
		}
		dst = binary.AppendUvarint(dst, uint64(len(c.Txn.Cmds)))
		for i := range c.Txn.Cmds {
			dst = AppendCommand(dst, &c.Txn.Cmds[i])
		}
	case c.Args == nil:
		dst = appendCommandHeader(dst, shapeLiteral, c)
		dst = appendBytes(dst, c.Literal)
	default:
		dst = appendCommandHeader(dst, shapeArgs, c)
		dst = binary.AppendUvarint(dst, uint64(len(c.Args)))
		for _, a := range c.Args {
			dst = appendBytes(dst, a)
		}
	}
	return dst
}

// appendCommandHeader appends the fields that every command begins with.
func appendCommandHeader(dst []byte, shape byte, c *engine.Command) []byte {
	if c.Client != 0 {
		shape |= withClient
	}
	if c.Rights != "" {
		shape |= withRights
	}
	dst = append(dst, shape, c.DB, c.Proto)
	if c.Client != 0 {
		dst = binary.AppendUvarint(dst, c.Client)
	}
	if c.Rights != "" {
		dst = appendBytes(dst, c.Rights)
	}
	return dst
}

// AppendCount appends the header of a list of commands. The caller then appends n commands.
func AppendCount(dst []byte, n int) []byte { return binary.AppendUvarint(dst, uint64(n)) }

// AppendCommands appends a list of commands for Decoder.Commands.
func AppendCommands(dst []byte, cmds []engine.Command) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(cmds)))
	for i := range cmds {
		dst = AppendCommand(dst, &cmds[i])
	}
	return dst
}

// AppendReplies appends replies for ParseReplies: their number, the length of each, and then their
// bytes.
func AppendReplies(dst []byte, r *engine.Replies) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(r.Ends)))
	from := 0
	for _, end := range r.Ends {
		dst = binary.AppendUvarint(dst, uint64(end-from))
		from = end
	}
	return append(dst, r.Buf...)
}

// The first byte of an encoded command is its shape, combined with flags for optional fields.
const (
	shapeArgs    = 0 // a command with arguments
	shapeTxn     = 1 // a transaction
	shapeLiteral = 2 // a fixed reply in place of a command

	// withClient means that Command.Client follows the database and protocol bytes.
	withClient = 0x80
	// withRights means that Command.Rights, the client's ACL permissions, follows as the last field
	// of the header.
	withRights = 0x40
)

func appendStamp(dst []byte, s engine.Stamp) []byte {
	dst = binary.AppendVarint(dst, s.UnixMilli)
	return binary.LittleEndian.AppendUint64(dst, s.Seed)
}

func appendBytes[T string | []byte](dst []byte, b T) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(b)))
	return append(dst, b...)
}
