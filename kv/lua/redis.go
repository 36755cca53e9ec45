package lua

import (
	"strings"

	"pingd/kv/resp"
)

// redis is the library redis: commands, and what goes with them.
func (r *Runtime) redis() library {
	nothing := func(*call) []value { return nil }
	always := func(*call) []value { return push(true) }
	return library{
		"call":  func(l *call) []value { return r.command(l, true) },
		"pcall": func(l *call) []value { return r.command(l, false) },
		"error_reply": func(l *call) []value {
			text, ok := oneString(l)
			if !ok {
				return push(field("err", "ERR wrong number or type of arguments"))
			}
			r.allocate(fieldBytes + len(text))
			if !strings.HasPrefix(text, "-") && !strings.Contains(text, " ") {
				text = "ERR " + text
			}
			return push(field("err", strings.TrimPrefix(text, "-")))
		},
		"status_reply": func(l *call) []value {
			text, ok := oneString(l)
			if !ok {
				return push(field("err", "ERR wrong number or type of arguments"))
			}
			r.allocate(fieldBytes)
			return push(field("ok", text))
		},
		"sha1hex":            sha1hex,
		"log":                nothing,
		"debug":              nothing,
		"breakpoint":         func(*call) []value { return push(false) },
		"set_repl":           nothing, // the script itself is in the log
		"acl_check_cmd":      r.aclCheck,
		"replicate_commands": always,
		"setresp": func(l *call) []value {
			n := l.int(1)
			if l.top() != 1 || n != 2 && n != 3 {
				r.refuse("RESP version must be 2 or 3.")
			}
			r.proto = uint8(n)
			return nil
		},
	}
}

// aclCheck is redis.acl_check_cmd.
func (r *Runtime) aclCheck(l *call) []value {
	defer r.release(r.bytes)
	args, problem := r.arguments(l)
	yes, known := false, false
	if problem == "" {
		if yes, known = r.host.Permits(args); !known {
			problem = "ERR Invalid command passed to redis.acl_check_cmd()"
		}
	}
	if problem != "" {
		panic(&luaError{field("err", problem), r.top.at()})
	}
	return push(yes)
}

func sha1hex(l *call) []value {
	if l.top() != 1 {
		l.r.refuse("wrong number of arguments")
	}
	s, _ := text(l.get(1))
	l.charge(len(s)/8 + 1)
	return push(Sum([]byte(s)))
}

// oneString returns the only argument if that is a string.
func oneString(l *call) (string, bool) {
	s, ok := l.get(1).(string)
	return s, ok && l.top() == 1
}

// refuse raises an error as this library does: the place does not stand before its text.
func (r *Runtime) refuse(problem string) {
	panic(&luaError{field("err", "ERR "+problem), r.top.at()})
}

// fieldBytes is the memory of a table that field returns.
const fieldBytes = tableBytes + itemBytes

// field returns a table of one field.
func field(name string, v value) *table {
	t := &table{}
	t.set(name, v)
	return t
}

// commandSteps is what a command counts beside the bytes of its words and its reply.
const commandSteps = 20

// command is redis.call, which raises the errors of the command, and redis.pcall, which
// returns them.
func (r *Runtime) command(l *call, raise bool) []value {
	held := r.bytes
	args, problem := r.arguments(l)
	var v value
	if problem != "" {
		r.allocate(fieldBytes)
		v = field("err", problem)
	} else {
		reply, cost := r.host.Command(args, r.proto)
		r.release(held) // the cost includes what the store keeps of the words
		r.charge(cost.Steps)
		r.allocate(cost.Bytes)
		held = r.bytes
		r.chargeRead(len(reply))
		if len(reply) > smallString {
			r.allocate(len(reply))
		}
		p := replyReader{r: r, b: reply}
		v = p.value()
	}
	if t, ok := v.(*table); ok && raise && t.get("err") != nil {
		panic(&luaError{t, r.top.at()})
	}
	if l.at != nil && l.at.discards {
		r.release(held)
	}
	return l.one(v)
}

// arguments returns the words of a command, or what is wrong with them.
func (r *Runtime) arguments(l *call) (args [][]byte, problem string) {
	n := l.top()
	if n == 0 {
		return nil, "ERR Please specify at least one argument for this redis lib call"
	}
	args = r.words.list(n)
	size := 0
	for i := range args {
		switch v := l.args[i].(type) {
		case string:
			r.allocate(len(v) + variableBytes)
			args[i] = r.words.text(v)
		case float64:
			r.chargeText(v)
			args[i] = []byte(formatG(v, 17))
		default:
			return nil, "ERR Lua redis lib command arguments must be strings or integers"
		}
		size += len(args[i])
	}
	r.charge(commandSteps + n)
	r.chargeRead(size)
	return args, ""
}

// arena has room for the words of many commands, so that few allocations are needed. What it has
// given away stays as it is: the engine may keep a word until the end of the log entry.
type arena struct {
	bytes []byte
	lists [][]byte
}

const (
	arenaBytes = 2048
	arenaWords = 64
)

func (a *arena) text(s string) []byte {
	if len(s) > arenaBytes/4 {
		return []byte(s)
	}
	if cap(a.bytes)-len(a.bytes) < len(s) {
		a.bytes = make([]byte, 0, arenaBytes)
	}
	from := len(a.bytes)
	a.bytes = append(a.bytes, s...)
	return a.bytes[from:len(a.bytes):len(a.bytes)]
}

func (a *arena) list(n int) [][]byte {
	if n > arenaWords/4 {
		return make([][]byte, n)
	}
	if len(a.lists) < n {
		a.lists = make([][]byte, arenaWords)
	}
	list := a.lists[:n:n]
	a.lists = a.lists[n:]
	return list
}

// reply writes what a script returned as the reply.
func (r *Runtime) reply(v value, depth int) {
	out := r.out
	if depth > maxNesting {
		out.Fail("ERR reached lua stack limit")
		return
	}
	r.charge(1)
	r.allocate(scalarBytes)
	switch v := v.(type) {
	case string:
		r.chargeBytes(len(v))
		out.BulkString(string(v))
	case float64:
		out.Int(int64(toInt(v)))
	case bool:
		switch {
		case r.proto >= resp.RESP3:
			out.Bool(bool(v))
		case bool(v):
			out.Int(1)
		default:
			out.Null()
		}
	case *table:
		r.replyTable(v, depth)
	default:
		out.Null()
	}
}

func (r *Runtime) replyTable(t *table, depth int) {
	out := r.out
	if err, ok := t.get("err").(string); ok {
		if r.old {
			err = strings.TrimPrefix(err, "-")
		}
		r.chargeLine(err)
		out.Fail(err)
		return
	}
	if status, ok := t.get("ok").(string); ok {
		r.chargeLine(status)
		out.Status(lineEnds.Replace(status))
		return
	}
	if f, ok := t.get("double").(float64); ok {
		out.Double(float64(f))
		return
	}
	if !r.old && r.replyText(t) {
		return
	}
	if m, ok := t.get("map").(*table); ok {
		list := r.entries(m)
		out.Map(len(list) / 2)
		r.replyAll(list, depth)
		return
	}
	if s, ok := t.get("set").(*table); ok {
		list := r.entries(s)
		members := make([]value, 0, len(list)/2)
		for i := 0; i < len(list); i += 2 {
			members = append(members, list[i])
		}
		out.Set(len(members))
		r.replyAll(members, depth)
		return
	}
	var list []value
	for i := 1; ; i++ { // to the first nil
		v := t.at(i)
		if v == nil {
			break
		}
		r.allocate(variableBytes)
		list = append(list, v)
	}
	out.Array(len(list))
	r.replyAll(list, depth)
}

// chargeLine counts a status or an error that becomes a reply.
func (r *Runtime) chargeLine(text string) {
	r.chargeExtra(len(text) / 8)
	r.allocate(2 * len(text))
}

// lineEnds replaces what would end a reply of one line.
var lineEnds = strings.NewReplacer("\r", " ", "\n", " ")

// replyText writes a table that stands for a big number or for text with a format; false for others.
func (r *Runtime) replyText(t *table) bool {
	if digits, ok := t.get("big_number").(string); ok {
		r.chargeBytes(len(digits))
		r.out.BigNumber([]byte(lineEnds.Replace(digits)))
		return true
	}
	verbatim, _ := t.get("verbatim_string").(*table)
	if verbatim == nil {
		return false
	}
	format, ok := verbatim.get("format").(string)
	text, ok2 := verbatim.get("string").(string)
	if ok && ok2 {
		r.chargeBytes(len(text))
		r.out.VerbatimAs(cString(format), text)
	}
	return ok && ok2
}

func (r *Runtime) replyAll(list []value, depth int) {
	for _, v := range list {
		r.reply(v, depth+1)
		if r.out.TooLarge() {
			return
		}
	}
}

// entries returns keys and values of a table, alternating.
func (r *Runtime) entries(t *table) (list []value) {
	r.chargeTraversal(t)
	r.allocate(2 * (len(t.list) + t.live) * variableBytes)
	t.each(func(key, v value) bool {
		list = append(list, key, v)
		return true
	})
	return list
}
