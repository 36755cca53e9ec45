package replica

import (
	"bytes"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"pingd/kv/engine"
	"pingd/kv/replica/fsm"
	"pingd/kv/spec"
)

// Limits of the summaries of entries, which go into logs.
const (
	maxShownCommands = 8   // of an entry or a transaction
	maxShownArgs     = 6   // of a command
	maxShownKey      = 64  // bytes
	maxShownScript   = 120 // bytes
	maxShownText     = 400 // bytes of a command, or of a transaction with its commands
)

// EntryTimeLayout formats the time of an entry. pingd recover --until accepts the result.
const EntryTimeLayout = "2006-01-02T15:04:05.000Z07:00"

// EntrySummary describes a log entry in bounded, printable text. It shows the names of
// commands, their keys and the code of scripts, but no values, because these may be secret.
type EntrySummary struct {
	Index uint64
	Time  time.Time // zero if the entry has none
	// Lines describe the contents. The commands of an entry are numbered from 1.
	Lines []string
}

func (s *EntrySummary) logAttrs() []any {
	return []any{"index", s.Index, "written", s.Time.Format(EntryTimeLayout), "commands", strings.Join(s.Lines, "; ")}
}

// summarizeEntry describes an entry of type raft.LogCommand.
func summarizeEntry(l *raft.Log) EntrySummary {
	s := EntrySummary{Index: l.Index}
	var dec fsm.Decoder
	e, err := dec.Entry(l.Data)
	if err != nil {
		s.Lines = []string{fmt.Sprintf("%d bytes: %v", len(l.Data), err)}
		return s
	}
	s.Time = time.UnixMilli(e.Stamp.UnixMilli)
	switch {
	case e.Kind != fsm.KindBatch:
		s.Lines = []string{"no commands: it changes the record of a member"}
	case countCommands(&e) == 0:
		s.Lines = []string{"no commands: it only lets keys expire"}
	default:
		s.Lines = summarizeBatch(&e)
	}
	return s
}

// summarizeBatch describes the commands of an entry. If there are too many, it shows only
// the first command of each name, so that one script among a thousand SETs is seen.
func summarizeBatch(e *fsm.Entry) []string {
	total := countCommands(e)
	var lines []string
	shown := map[string]bool{}
	number := 0
	for _, g := range e.Groups {
		for i := range g.Cmds {
			number++
			name := commandName(&g.Cmds[i])
			if total > maxShownCommands && (shown[name] || len(lines) == 2*maxShownCommands) {
				continue
			}
			shown[name] = true
			lines = append(lines, fmt.Sprintf("%d: %s", number, summarizeCommand(&g.Cmds[i])))
		}
	}
	if len(lines) < total {
		lines = append(lines, fmt.Sprintf("and %d more commands", total-len(lines)))
	}
	return lines
}

func countCommands(e *fsm.Entry) int {
	n := 0
	for _, g := range e.Groups {
		n += len(g.Cmds)
	}
	return n
}

// commandName returns the name of a command in upper case. For a command that only runs
// another command, it returns the name of the other. An etcd request is named with its kind.
func commandName(c *engine.Command) string {
	switch {
	case c.Txn != nil:
		return "MULTI"
	case c.Args == nil:
		return "(no effect)"
	}
	if req := etcdRequestOf(c.Args); req != nil {
		kind, _, _ := strings.Cut(summarizeEtcdRequest(req), " ")
		return etcdCommandName + " " + kind
	}
	cmd, _ := spec.Innermost(c.Resolve(), c.Args)
	return specName(cmd)
}

func specName(cmd *spec.Command) string {
	if cmd == nil {
		return "(unknown command)"
	}
	return strings.ToUpper(strings.ReplaceAll(cmd.Name, "|", " "))
}

// summarizeCommand describes a command or a transaction.
func summarizeCommand(c *engine.Command) string {
	text := commandName(c)
	switch {
	case c.Txn != nil:
		for i := range c.Txn.Cmds[:min(len(c.Txn.Cmds), maxShownCommands)] {
			if inner := &c.Txn.Cmds[i]; inner.Args != nil {
				text += ", " + summarizeArgs(inner.Args)
			}
		}
		if more := len(c.Txn.Cmds) - maxShownCommands; more > 0 {
			text += fmt.Sprintf(", %d more", more)
		}
		text += ", EXEC"
	case c.Args != nil:
		text = summarizeArgs(c.Args)
	}
	if len(text) > maxShownText {
		text = text[:maxShownText] + "..."
	}
	if c.DB != 0 {
		text += fmt.Sprintf(" (database %d)", c.DB)
	}
	return text
}

// summarizeArgs describes one command. It shows the keys and the script, and only the size of each
// other argument.
func summarizeArgs(args [][]byte) string {
	if req := etcdRequestOf(args); req != nil {
		return etcdCommandName + " " + summarizeEtcdRequest(req)
	}
	cmd, args := spec.Innermost(spec.Find(args), args)
	name := specName(cmd)
	if cmd == nil || !cmd.ArityOK(len(args)) {
		return name
	}
	// EachKey passes the arguments themselves, so a key is recognized by its address.
	keys := map[*byte]bool{}
	cmd.EachKey(args, func(key []byte) {
		if len(key) > 0 && len(keys) < maxShownArgs {
			keys[&key[0]] = true
		}
	})
	words := []string{name}
	rest := args[1+strings.Count(name, " "):] // the arguments after the command and its subcommand
	for i, arg := range rest[:min(len(rest), maxShownArgs)] {
		isScript := i == 0 && (name == "EVAL" || name == "SCRIPT LOAD")
		isScriptName := i == 0 && (name == "EVALSHA" || name == "FCALL")
		isKeyCount := i == 1 && (name == "EVAL" || name == "EVALSHA" || name == "FCALL")
		isKey := len(arg) > 0 && keys[&arg[0]]
		switch {
		case isScript:
			words = append(words, quoteBounded(maskLuaStrings(arg), maxShownScript))
		case isScriptName, isKeyCount, isKey:
			words = append(words, quoteBounded(arg, maxShownKey))
		default:
			words = append(words, fmt.Sprintf("<%d B>", len(arg)))
		}
	}
	if more := len(rest) - maxShownArgs; more > 0 {
		words = append(words, fmt.Sprintf("<%d more>", more))
	}
	return strings.Join(words, " ")
}

// luaText matches the string literals and comments of a script. A long bracket hides the
// rest of the script, because its end cannot be matched by a regular expression.
var luaText = regexp.MustCompile(`(?s)(?:--)?\[=*\[.*|--[^\n]*|"(?:\\.|[^"\\])*"?|'(?:\\.|[^'\\])*'?`)

// maskLuaStrings returns the beginning of a script without its comments and string literals,
// which may hold secrets. Literals that name a command stay.
func maskLuaStrings(script []byte) []byte {
	const maxScanned = 4 << 10
	masked := luaText.ReplaceAllFunc(script[:min(len(script), maxScanned)], func(text []byte) []byte {
		switch {
		case text[0] == '-':
			return nil
		case spec.Named(strings.Trim(string(text), `"'`)) != nil:
			return text
		}
		return []byte("'?'")
	})
	return bytes.Join(bytes.Fields(masked), []byte(" "))
}

// quoteBounded quotes at most limit bytes of b.
func quoteBounded(b []byte, limit int) string {
	if len(b) > limit {
		return string(appendQuoted(nil, b[:limit])) + "..."
	}
	return string(appendQuoted(nil, b))
}

// appendQuoted appends an argument in printable ASCII, in the notation that redis-cli reads.
func appendQuoted(dst, arg []byte) []byte {
	special := func(r rune) bool { return r <= ' ' || r > '~' || r == '"' || r == '\'' || r == '\\' }
	if len(arg) > 0 && !bytes.ContainsFunc(arg, special) {
		return append(dst, arg...)
	}
	dst = append(dst, '"')
	for _, b := range arg {
		switch {
		case b == '"' || b == '\\':
			dst = append(dst, '\\', b)
		case b < ' ' || b > '~':
			dst = fmt.Appendf(dst, `\x%02x`, b)
		default:
			dst = append(dst, b)
		}
	}
	return append(dst, '"')
}

// appendCommandLines appends a command with all its arguments as input for redis-cli. A
// transaction takes several lines, and loses its WATCH. db is the database that the lines
// before have selected; it is updated.
func appendCommandLines(dst []byte, c *engine.Command, db *uint8) []byte {
	if c.Txn == nil && c.Args == nil {
		return dst
	}
	if c.DB != *db {
		*db = c.DB
		dst = append(dst, "SELECT "+strconv.Itoa(int(c.DB))+"\n"...)
	}
	if c.Txn != nil {
		dst = append(dst, "MULTI\n"...)
		for i := range c.Txn.Cmds {
			dst = appendCommandLines(dst, &c.Txn.Cmds[i], db)
		}
		return append(dst, "EXEC\n"...)
	}
	for i, arg := range c.Args {
		if i > 0 {
			dst = append(dst, ' ')
		}
		dst = appendQuoted(dst, arg)
	}
	return append(dst, '\n')
}
