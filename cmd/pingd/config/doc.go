// Package config reads pingd's settings from the command line, the environment and a configuration
// file, and validates them.
//
//	command line ─┐
//	environment ──┼─► Load ─► Options ─► Validate ─► []Problem
//	--config file ┘   (all I/O through Sources)
//
// Each setting is a field of [Options], and its struct tags are its only definition: the library
// kong derives the flag from them, and this package derives the environment variable
// (PINGD_<FLAG>), the file key, the help, the manual page and the shell completions. The command
// line overrides the environment, the environment overrides the file, and the file overrides the
// defaults. The subcommands are defined by the caller, which passes them to [Load].
//
// All errors are reported at once, each with a hint that shows what to type instead. Because kong
// stops at its first error, the arguments are checked before kong sees them (args.go), and the
// value decoders record errors instead of returning them (model.go).
//
// Many functions here return a "rule": the text that says what is wrong with a value, such as "must
// be host:port", or the empty string if the value is valid. A rule becomes part of a [Problem].
//
// The check methods of the type validator test one group of settings each, and record problems in
// two ways. invalid(flag, value, rule, example) is for a value that is wrong in itself, and its hint
// shows the example. report(where, rule, hint) is for everything else, such as settings that
// conflict. format(flag, value) writes a setting the way the user has set it: as a flag, a variable
// or a line of the file. The last argument of checkRange and checkDuration is an example too.
//
// The daemon is pingd without a subcommand. It starts roles (store, proxy and so on), and has
// listeners. Options.Command is empty for the daemon.
package config
