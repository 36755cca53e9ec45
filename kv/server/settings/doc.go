// Package settings implements CONFIG GET and CONFIG SET with the names, aliases, defaults, valid
// values and error texts of Redis.
//
// There are three classes of settings. Effective settings change the server's behaviour; package
// server applies them. Unchangeable settings are determined by pingd's flags or design, and CONFIG
// SET rejects a new value with a hint. Ignored settings tune Redis internals that pingd does not
// have; they are only stored.
//
// Settings belong to one node. They are not replicated and are lost when the process exits.
package settings
