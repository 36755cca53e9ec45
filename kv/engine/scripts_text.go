package engine

import (
	"regexp"
	"slices"
	"strings"

	"pingd/kv/lua"
	"pingd/kv/spec"
)

// This file predicts what a script may do before it runs, from its flags and from the command names
// that appear in its source.

var (
	quotedWord = regexp.MustCompile(`['"][a-zA-Z]+['"]`)
	// computedCall matches a redis.call or redis.pcall whose command name is not a string literal.
	computedCall = regexp.MustCompile(`call\s*\(\s*[^'"\s]`)
)

// scriptProgram is the script or function that a command runs.
type scriptProgram struct {
	source   []byte // nil if the command runs no script, or the script is unknown
	flags    lua.Flags
	declared bool // it declares its flags, even an empty list
}

// programOf returns the script or the library of functions that a command runs.
func (e *Engine) programOf(cmd *spec.Command, args [][]byte) (p scriptProgram) {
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
			p = scriptProgram{source: []byte(lib.Source), flags: lib.Functions[i].Flags, declared: true}
		}
		return p
	}
	flags, body, _ := parseShebang(p.source)
	// The body is shorter than the source exactly if there is a shebang line, which declares the
	// flags.
	p.flags, p.declared = flags, len(body) < len(p.source)
	return p
}

// mentionsCommand reports whether a script contains the quoted name of a command that has the flag.
func mentionsCommand(source []byte, flag spec.Flags) bool {
	return slices.ContainsFunc(quotedWord.FindAll(source, -1), func(word []byte) bool {
		cmd := spec.Named(string(word[1 : len(word)-1]))
		return cmd != nil && cmd.Is(flag)
	})
}

// ScriptWrites reports whether a client's command runs a script or function that may write.
// Declared flags decide that. Without them, a script may write if it mentions a writing command or
// computes a command name.
func (e *Engine) ScriptWrites(cmd *spec.Command, args [][]byte) bool {
	p := e.programOf(cmd, args)
	if p.declared {
		return p.flags&lua.NoWrites == 0
	}
	return mentionsCommand(p.source, spec.Write) || computedCall.Match(p.source)
}

// mayGrow reports whether a script may run a command that needs more memory. Scripts with the flag
// no-writes or allow-oom are exempt. Any other script with declared flags is assumed to need
// memory, as in Redis.
func (p scriptProgram) mayGrow() bool {
	return p.flags&(lua.NoWrites|lua.AllowOOM) == 0 && (p.declared || mentionsCommand(p.source, spec.DenyOOM))
}

// ScriptReads reports whether the command of a client runs a script that may read data.
func (e *Engine) ScriptReads(cmd *spec.Command, args [][]byte) bool {
	source := e.programOf(cmd, args).source
	return mentionsCommand(source, spec.ReadOnly) || computedCall.Match(source)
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
