package server

import (
	"bytes"
	"strings"

	"pingd/kv/resp"
	"pingd/kv/resp/glob"
	"pingd/kv/spec"
)

// replyCommands is COMMAND without a subcommand.
func replyCommands(w *resp.Writer) { writeInfos(w, spec.Shown()) }

func replyCommandCount(w *resp.Writer) { w.Int(int64(len(spec.Shown()))) }

// replyCommandInfo is COMMAND INFO [name ...].
func replyCommandInfo(w *resp.Writer, args [][]byte) {
	if len(args) == 2 {
		replyCommands(w)
		return
	}
	writeInfos(w, named(args[2:]))
}

// named returns the commands with the given names, nil for unknown ones.
func named(names [][]byte) []*spec.Command {
	list := make([]*spec.Command, len(names))
	for i, name := range names {
		if c := spec.Named(string(name)); c != nil && !c.Is(spec.Hidden) {
			list[i] = c
		}
	}
	return list
}

func writeInfos(w *resp.Writer, list []*spec.Command) {
	w.Array(len(list))
	for _, c := range list {
		if c == nil {
			w.Null()
			continue
		}
		first, last, step := c.Range()
		w.Array(10)
		w.BulkString(c.Name)
		w.Int(int64(c.Arity))
		w.Statuses(c.Flags.Names())
		w.Int(int64(first))
		w.Int(int64(last))
		w.Int(int64(step))
		w.Statuses(categories(c))
		tips := strings.Fields(c.Tips)
		w.Set(len(tips))
		for _, t := range tips {
			w.BulkString(t)
		}
		w.Set(len(c.Keys))
		for i := range c.Keys {
			writeKeySpec(w, &c.Keys[i])
		}
		writeInfos(w, c.ShownSubs())
	}
}

// categories returns the names of a command's ACL categories, as COMMAND INFO has them.
func categories(c *spec.Command) (list []string) {
	for _, name := range spec.Categories {
		if c.HasCategory(name) {
			list = append(list, "@"+name)
		}
	}
	return list
}

// field is a number or a text of a key specification.
type field struct {
	name  string
	value any // int or string
}

// writeKeySpec writes a key specification, the form of key positions since Redis 7.0.
func writeKeySpec(w *resp.Writer, k *spec.KeySpec) {
	w.Map(3)
	w.BulkString("flags")
	w.Statuses(k.Flags.Names())
	w.BulkString("begin_search")
	switch {
	case k.Unknown:
		writeSearch(w, "unknown")
	case k.Keyword != "":
		writeSearch(w, "keyword", field{"keyword", k.Keyword}, field{"startfrom", k.From})
	default:
		writeSearch(w, "index", field{"index", k.Index})
	}
	w.BulkString("find_keys")
	switch {
	case k.Unknown:
		writeSearch(w, "unknown")
	case k.Counted:
		writeSearch(w, "keynum", field{"keynumidx", 0}, field{"firstkey", 1}, field{"keystep", k.Step})
	default:
		writeSearch(w, "range", field{"lastkey", k.Last}, field{"keystep", k.Step}, field{"limit", k.Limit})
	}
}

func writeSearch(w *resp.Writer, kind string, fields ...field) {
	w.Map(2)
	w.BulkString("type")
	w.BulkString(kind)
	w.BulkString("spec")
	w.Map(len(fields))
	for _, f := range fields {
		w.BulkString(f.name)
		switch v := f.value.(type) {
		case int:
			w.Int(int64(v))
		case string:
			w.BulkString(v)
		}
	}
}

// replyCommandDocs is COMMAND DOCS [name ...]: without arguments, complexity and history.
func replyCommandDocs(w *resp.Writer, args [][]byte) {
	list := spec.Shown()
	if len(args) > 2 {
		list = list[:0]
		for _, c := range named(args[2:]) {
			if c != nil {
				list = append(list, c)
			}
		}
	}
	writeDocs(w, list)
}

func writeDocs(w *resp.Writer, list []*spec.Command) {
	w.Map(len(list))
	for _, c := range list {
		w.BulkString(c.Name)
		fields := []field{{"summary", c.Summary}}
		if c.Since != "" {
			fields = append(fields, field{"since", c.Since})
		}
		fields = append(fields, field{"group", string(c.Group)})
		subs := c.ShownSubs()
		w.Map(len(fields) + min(len(subs), 1))
		for _, f := range fields {
			w.BulkString(f.name)
			w.BulkString(f.value.(string))
		}
		if len(subs) > 0 {
			w.BulkString("subcommands")
			writeDocs(w, subs)
		}
	}
}

// replyGetKeys is COMMAND GETKEYS, or with the flags of each key COMMAND
// GETKEYSANDFLAGS: command [arg ...].
func replyGetKeys(w *resp.Writer, args [][]byte, withFlags bool) {
	args = args[2:]
	c := spec.Find(args)
	switch {
	case c == nil:
		w.Fail("ERR Invalid command specified")
		return
	case !c.HasKeys():
		w.Fail("ERR The command has no key arguments")
		return
	case !c.ArityOK(len(args)):
		w.Fail("ERR Invalid number of arguments specified for command")
		return
	}
	n := 0
	c.EachKey(args, func([]byte) { n++ })
	if n == 0 && !c.Is(spec.NoMandatoryKeys) {
		w.Fail("ERR Invalid arguments specified for command")
		return
	}
	w.Array(n)
	c.EachKeyFlags(args, func(key []byte, f spec.KeyFlags) {
		if !withFlags {
			w.Bulk(key)
			return
		}
		w.Array(2)
		w.Bulk(key)
		w.Statuses(f.Names())
	})
}

// replyCommandList is COMMAND LIST [FILTERBY (MODULE name | ACLCAT category | PATTERN
// pattern)].
func replyCommandList(w *resp.Writer, args [][]byte) {
	keep := func(*spec.Command) bool { return true }
	if len(args) != 2 {
		if len(args) != 5 || !strings.EqualFold(string(args[2]), "FILTERBY") {
			w.Fail(resp.MsgSyntax)
			return
		}
		value := bytes.ToLower(args[4])
		switch strings.ToUpper(string(args[3])) {
		case "PATTERN":
			keep = func(c *spec.Command) bool { return glob.Match(value, []byte(c.Name)) }
		case "ACLCAT":
			keep = func(c *spec.Command) bool { return c.HasCategory(string(value)) }
		case "MODULE":
			keep = func(*spec.Command) bool { return false }
		default:
			w.Fail(resp.MsgSyntax)
			return
		}
	}
	w.Strings(spec.ShownNames(keep))
}

func replyCommandHelp(w *resp.Writer) {
	w.Help("COMMAND",
		"(no subcommand)", "    Return details about all commands.",
		"COUNT", "    Return the number of commands.",
		"DOCS [<command-name> ...]", "    Return summaries of commands.",
		"GETKEYS <full-command>", "    Return the keys of a call.",
		"GETKEYSANDFLAGS <full-command>", "    Return the keys of a call, and how they are used.",
		"INFO [<command-name> ...]", "    Return details about commands.",
		"LIST [FILTERBY (MODULE|ACLCAT|PATTERN) <value>]", "    Return the names of commands.")
}
