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
//
// # Reading an entry
//
//	{Name: "blpop", Arity: -3, Flags: Write | Blocking, Keys: keys(1, -2, 1, RW|Access|Delete), Level: 3}
//
// BLPOP has at least 3 words; a positive arity would be exact. Its keys are all words from word 1 to
// the second last, and it reads and changes them (RW), returns their contents (Access) and deletes
// from them. The alternatives to RW are RO (only reads), OW (overwrites) and RM (removes the key).
// Log entries may contain the command from log format version 3 on. ACL, where present, lists the ACL
// categories if they differ from the group's category.
//
// Most flags are Redis's. The others, such as Hidden (not shown by COMMAND) and Repeatable (safe to
// retry), are described at [Flags].
package spec
