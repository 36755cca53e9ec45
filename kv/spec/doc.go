// Package spec is the table of all commands that pingd knows, both the data commands that the
// engine runs and the commands that the server handles itself. Each command is one entry in the
// file of its group, such as string.go.
//
// An entry has the command's arity, flags, key positions and documentation as Redis 7.0.15 reports
// them in COMMAND INFO and COMMAND DOCS; a test compares the two. The key positions are written as
// key(position), keys(first, last, step) or countedKeys(position of numkeys), each with the flags
// of Redis's key specifications. An entry also has properties that only pingd needs, such as Level,
// the first log format version that may contain the command. Other packages test these properties
// instead of comparing command names.
//
// A call is a command as a client sent it. Its words are the command's name and the arguments, so
// the name is word 0.
package spec
