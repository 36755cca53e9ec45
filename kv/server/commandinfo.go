package server

import (
	"bytes"
	"strings"

	"pingd/kv/resp"
	"pingd/kv/resp/glob"
	"pingd/kv/spec"
)

// replyCommands implements COMMAND without a subcommand.
func replyCommands(w *resp.Writer) { writeCommandInfos(w, spec.Shown()) }

func replyCommandCount(w *resp.Writer) { w.Int(int64(len(spec.Shown()))) }

// replyCommandInfo implements COMMAND INFO [name ...].
func replyCommandInfo(w *resp.Writer, args [][]byte) {
	if len(args) == 2 {
		replyCommands(w)
		return
	}
	writeCommandInfos(w, findShownCommands(args[2:]))
}

// findShownCommands returns the command for each name, with nil for unknown commands and for
// pingd's internal commands, which COMMAND hides.
func findShownCommands(names [][]byte) []*spec.Command {
	list := make([]*spec.Command, len(names))
	for i, name := range names {
		if c := spec.Named(string(name)); c != nil && !c.Is(spec.Hidden) {
			list[i] = c
		}
	}
	return list
}

// writeCommandInfos writes the reply of COMMAND INFO. Each command has Redis's ten elements: name,
// arity, flags, first key, last key, step between keys, ACL categories, tips, key specifications
// and subcommands.
func writeCommandInfos(w *resp.Writer, list []*spec.Command) {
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
		w.Statuses(categoryNames(c))
		tips := strings.Fields(c.Tips)
		w.Set(len(tips))
		for _, t := range tips {
			w.BulkString(t)
		}
		w.Set(len(c.Keys))
		for i := range c.Keys {
			writeKeySpec(w, &c.Keys[i])
		}
		writeCommandInfos(w, c.ShownSubs())
	}
}

// categoryNames returns the names of a command's ACL categories, as COMMAND INFO shows them.
func categoryNames(c *spec.Command) (list []string) {
	for _, name := range spec.Categories {
		if c.HasCategory(name) {
			list = append(list, "@"+name)
		}
	}
	return list
}

// mapEntry is one entry of a map in a reply.
type mapEntry struct {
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
		writeSearch(w, "keyword", mapEntry{"keyword", k.Keyword}, mapEntry{"startfrom", k.From})
	default:
		writeSearch(w, "index", mapEntry{"index", k.Index})
	}
	w.BulkString("find_keys")
	switch {
	case k.Unknown:
		writeSearch(w, "unknown")
	case k.Counted:
		writeSearch(w, "keynum", mapEntry{"keynumidx", 0}, mapEntry{"firstkey", 1}, mapEntry{"keystep", k.Step})
	default:
		writeSearch(w, "range", mapEntry{"lastkey", k.Last}, mapEntry{"keystep", k.Step}, mapEntry{"limit", k.Limit})
	}
}

// writeSearch writes the begin_search or find_keys part of a key specification.
func writeSearch(w *resp.Writer, kind string, fields ...mapEntry) {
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

// replyCommandDocs implements COMMAND DOCS [name ...]. Unlike Redis, it omits arguments, complexity
// and history.
func replyCommandDocs(w *resp.Writer, args [][]byte) {
	list := spec.Shown()
	if len(args) > 2 {
		list = list[:0]
		for _, c := range findShownCommands(args[2:]) {
			if c != nil {
				list = append(list, c)
			}
		}
	}
	writeCommandDocs(w, list)
}

func writeCommandDocs(w *resp.Writer, list []*spec.Command) {
	w.Map(len(list))
	for _, c := range list {
		w.BulkString(c.Name)
		fields := []mapEntry{{"summary", c.Summary}}
		if c.Since != "" {
			fields = append(fields, mapEntry{"since", c.Since})
		}
		fields = append(fields, mapEntry{"group", string(c.Group)})
		subs := c.ShownSubs()
		w.Map(len(fields) + min(len(subs), 1)) // one more entry if there are subcommands
		for _, f := range fields {
			w.BulkString(f.name)
			w.BulkString(f.value.(string))
		}
		if len(subs) > 0 {
			w.BulkString("subcommands")
			writeCommandDocs(w, subs)
		}
	}
}

// replyGetKeys implements COMMAND GETKEYS command [arg ...] and, if withFlags is set, COMMAND
// GETKEYSANDFLAGS.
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

// replyCommandList implements COMMAND LIST [FILTERBY (MODULE name | ACLCAT category | PATTERN
// pattern)].
func replyCommandList(w *resp.Writer, args [][]byte) {
	keep := func(*spec.Command) bool { return true }
	if len(args) != 2 {
		if len(args) != 5 || !strings.EqualFold(string(args[2]), "FILTERBY") { // COMMAND LIST FILTERBY kind value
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
