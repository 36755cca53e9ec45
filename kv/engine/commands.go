package engine

import (
	"maps"

	"pingd/kv/spec"
)

// commandFuncs maps the names of commands in package spec to their implementations.
type commandFuncs map[string]func(*Call)

// implementations holds the function of each data command at its spec.Command.Index, and nil for
// commands that package server runs. Commands that run other commands must use Call.implementations
// instead, because referring to this variable would be an initialization cycle.
var implementations = implement(dataCommands())

func implement(all commandFuncs) []func(*Call) {
	list := make([]func(*Call), spec.Len())
	for name, run := range all {
		if cmd := spec.Named(name); cmd != nil { // a test checks that package spec knows every name
			list[cmd.Index] = run
		}
	}
	return list
}

// dataCommands returns the commands of all groups.
func dataCommands() commandFuncs {
	all := commandFuncs{}
	for _, group := range []commandFuncs{
		stringCommands, hashCommands, hashExpireCommands, keyCommands, databaseCommands, onceCommands, bitmapCommands, scriptCommands, functionCommands,
		listCommands, setCommands, sortedSetCommands, sortedSetRangeCommands, sortedSetCombineCommands, userCommands,
		streamCommands, streamReadCommands, streamGroupCommands, streamInfoCommands, geoCommands, hyperloglogCommands, followCommands,
		etcdCommands,
	} {
		maps.Copy(all, group)
	}
	return all
}

// Runs reports whether the engine implements a command.
func Runs(cmd *spec.Command) bool { return implementations[cmd.Index] != nil }
