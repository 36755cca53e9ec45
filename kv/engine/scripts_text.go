package engine

import (
	"regexp"
	"slices"
	"strings"

	"pingd/kv/lua"
	"pingd/kv/spec"
)

// What a script may do is known from its text before it runs: from its flags, and from the
// commands that it names.

var (
	quotedWord = regexp.MustCompile(`['"][a-zA-Z]+['"]`)
	// unnamed finds a call of a command whose name does not stand there.
	unnamed = regexp.MustCompile(`call\s*\(\s*[^'"\s]`)
)

// program is what a command runs.
type program struct {
	source   []byte // nil if it runs nothing, or what is not known
	flags    lua.Flags
	declared bool // it has flags, maybe none of them
}

// programOf returns the script or the library of functions that a command runs.
func (e *Engine) programOf(cmd *spec.Command, args [][]byte) (p program) {
	switch cmd.Name {
	case "eval", "eval_ro":
		p.source = args[1]
	case "evalsha", "evalsha_ro":
		e.store.RLock()
		defer e.store.RUnlock()
		p.source, _ = e.store.Scripts.Get(strings.ToLower(string(args[1])))
	case "fcall", "fcall_ro":
		e.store.RLock()
		defer e.store.RUnlock()
		if lib, i := e.store.Functions.Find(string(args[1])); lib != nil {
			p = program{[]byte(lib.Source), lib.Functions[i].Flags, true}
		}
		return p
	}
	flags, body, _ := shebang(p.source)
	p.flags, p.declared = flags, len(body) < len(p.source)
	return p
}

// names reports whether a script has the name of a command with a flag.
func names(source []byte, flag spec.Flags) bool {
	return slices.ContainsFunc(quotedWord.FindAll(source, -1), func(word []byte) bool {
		cmd := spec.Named(string(word[1 : len(word)-1]))
		return cmd != nil && cmd.Is(flag)
	})
}

// ScriptWrites reports whether the command of a client runs a script or function that Redis lets
// write, or that has the name of a command that does.
func (e *Engine) ScriptWrites(cmd *spec.Command, args [][]byte) bool {
	p := e.programOf(cmd, args)
	if p.declared {
		return p.flags&lua.NoWrites == 0
	}
	return names(p.source, spec.Write) || unnamed.Match(p.source)
}

// grows reports whether a script may run a command that needs more memory.
func (p program) grows() bool {
	return p.flags&(lua.NoWrites|lua.AllowOOM) == 0 && (p.declared || names(p.source, spec.DenyOOM))
}

// ScriptReads reports whether the command of a client runs a script that may read data.
func (e *Engine) ScriptReads(cmd *spec.Command, args [][]byte) bool {
	source := e.programOf(cmd, args).source
	return names(source, spec.ReadOnly) || unnamed.Match(source)
}

// MayChange reports whether any of the commands may change the data. Scripts with the flag
// no-writes cannot.
func (e *Engine) MayChange(cmds []Command) bool {
	return slices.ContainsFunc(cmds, func(c Command) bool {
		switch cmd := c.Resolve(); {
		case c.Txn != nil:
			return e.MayChange(c.Txn.Cmds)
		case cmd == nil || !cmd.Writes() || !cmd.ArityOK(len(c.Args)) || cmd.Is(spec.ScriptCache):
			return false
		default:
			return e.programOf(cmd, c.Args).flags&lua.NoWrites == 0
		}
	})
}
