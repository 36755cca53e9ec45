package lua

import (
	"strings"

	"pingd/kv/resp"
)

// redisLibrary returns the library redis.
func (r *Runtime) redisLibrary() library {
	nothing := func(*nativeCall) []value { return nil }
	always := func(*nativeCall) []value { return valueList(true) }
	return library{
		"call":  func(l *nativeCall) []value { return r.command(l, true /* raise */) },
		"pcall": func(l *nativeCall) []value { return r.command(l, false /* raise */) },
		"error_reply": func(l *nativeCall) []value {
			text, ok := oneString(l)
			if !ok {
				return valueList(singleField("err", "ERR wrong number or type of arguments"))
			}
			r.allocate(fieldBytes + len(text))
			if !strings.HasPrefix(text, "-") && !strings.Contains(text, " ") {
				text = "ERR " + text
			}
			return valueList(singleField("err", strings.TrimPrefix(text, "-")))
		},
		"status_reply": func(l *nativeCall) []value {
			text, ok := oneString(l)
			if !ok {
				return valueList(singleField("err", "ERR wrong number or type of arguments"))
			}
			r.allocate(fieldBytes)
			return valueList(singleField("ok", text))
		},
		"sha1hex":            sha1hex,
		"log":                nothing,
		"debug":              nothing,
		"breakpoint":         func(*nativeCall) []value { return valueList(false) },
		"set_repl":           nothing, // no effect, because the log holds the script and not its commands
		"acl_check_cmd":      r.aclCheck,
		"replicate_commands": always,
		"setresp": func(l *nativeCall) []value {
			n := l.checkInt(1)
			if l.argCount() != 1 || (n != 2 && n != 3) {
				r.raiseRedisError("RESP version must be 2 or 3.")
			}
			r.respVersion = uint8(n)
			return nil
		},
	}
}

// aclCheck implements redis.acl_check_cmd.
func (r *Runtime) aclCheck(l *nativeCall) []value {
	defer r.release(r.bytes)
	args, problem := r.commandArgs(l)
	yes, known := false, false
	if problem == "" {
		yes, known = r.host.Permits(args)
		if !known {
			problem = "ERR Invalid command passed to redis.acl_check_cmd()"
		}
	}
	if problem != "" {
		panic(&luaError{v: singleField("err", problem), line: r.top.currentLine()})
	}
	return valueList(yes)
}

func sha1hex(l *nativeCall) []value {
	if l.argCount() != 1 {
		l.runtime.raiseRedisError("wrong number of arguments")
	}
	s, _ := toText(l.arg(1))
	l.charge(len(s)/8 + 1)
	return valueList(Sum([]byte(s)))
}

// oneString returns the only argument if that is a string.
func oneString(l *nativeCall) (string, bool) {
	s, ok := l.arg(1).(string)
	return s, ok && l.argCount() == 1
}

// raiseRedisError raises an error in the style of the redis library: a table with the field err,
// and no position in the message.
func (r *Runtime) raiseRedisError(problem string) {
	panic(&luaError{v: singleField("err", "ERR "+problem), line: r.top.currentLine()})
}

// fieldBytes is the memory of a table that singleField returns.
const fieldBytes = tableBytes + itemBytes

// singleField returns a table with one field.
func singleField(name string, v value) *table {
	t := &table{}
	t.set(name, v)
	return t
}

// commandSteps is the cost of calling a command, in addition to the bytes of its arguments and
// reply.
const commandSteps = 20

// command implements redis.call, which raises the error of a command, and redis.pcall, which
// returns it. r.bytes is the memory that counts against the script's budget: allocate adds to it,
// and release sets it back to an earlier value once everything counted since then is garbage.
func (r *Runtime) command(l *nativeCall, raise bool) []value {
	held := r.bytes
	args, problem := r.commandArgs(l)
	var v value
	if problem != "" {
		r.allocate(fieldBytes)
		v = singleField("err", problem)
	} else {
		reply, cost := r.host.Command(args, r.respVersion)
		r.release(held) // cost includes the arguments that the store keeps
		r.charge(cost.Steps)
		r.allocate(cost.Bytes)
		held = r.bytes
		r.chargeRead(len(reply))
		// Short strings are not counted when they are created; see smallString.
		if len(reply) > smallString {
			r.allocate(len(reply))
		}
		p := replyReader{runtime: r, b: reply}
		v = p.value()
	}
	if t, ok := v.(*table); ok && raise && t.get("err") != nil {
		panic(&luaError{v: t, line: r.top.currentLine()})
	}
	if l.at != nil && l.at.discards { // the script ignores the reply, so its memory does not count
		r.release(held)
	}
	return l.returnOne(v)
}

// commandArgs converts the arguments of redis.call to a command. problem is the error if they are
// invalid.
func (r *Runtime) commandArgs(l *nativeCall) (args [][]byte, problem string) {
	n := l.argCount()
	if n == 0 {
		return nil, "ERR Please specify at least one argument for this redis lib call"
	}
	args = r.argArena.list(n)
	size := 0
	for i := range args {
		switch v := l.args[i].(type) {
		case string:
			r.allocate(len(v) + variableBytes)
			args[i] = r.argArena.text(v)
		case float64:
			r.chargeText(v)
			args[i] = []byte(formatG(v, 17)) // 17 digits preserve every float64
		default:
			return nil, "ERR Lua redis lib command arguments must be strings or integers"
		}
		size += len(args[i])
	}
	r.charge(commandSteps + n)
	r.chargeRead(size)
	return args, ""
}

// arena allocates the arguments of many commands from few large buffers. It never reuses memory,
// because the engine may keep an argument until the end of the log entry.
type arena struct {
	bytes []byte
	lists [][]byte
}

const (
	arenaBytes = 2048
	arenaWords = 64
)

// text returns a copy of s.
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

// list returns a slice for n arguments.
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

// reply converts the result of a script to a RESP reply.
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
		out.BulkString(v)
	case float64:
		out.Int(int64(toInt(v)))
	case bool:
		switch {
		case r.respVersion >= resp.RESP3:
			out.Bool(v)
		case v:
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

// replyTable converts a table to a reply. A field such as err, ok or map selects the type of the
// reply, and a table without such a field becomes an array.
func (r *Runtime) replyTable(t *table, depth int) {
	out := r.out
	if err, ok := t.get("err").(string); ok {
		if r.old { // a log entry below format version 4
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
		out.Double(f)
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
	for i := 1; ; i++ { // up to the first nil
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

// chargeLine counts a status or error line of the reply.
func (r *Runtime) chargeLine(text string) {
	r.chargeExtra(len(text) / 8)
	r.allocate(2 * len(text))
}

// lineEnds replaces the characters that would break a single-line reply.
var lineEnds = strings.NewReplacer("\r", " ", "\n", " ")

// replyText writes a table with the field big_number or verbatim_string. It returns false for any
// other table.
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
