// Package datacmd implements the subcommands that work with the store's data: backup, restore,
// check and recover.
//
// They are careful not to make things worse. A backup file is either complete or absent. A restore
// reads its whole file before it changes anything. Recover explains what may be lost, and what it
// will drop, before it acts.
//
// Some keys are process state rather than data, such as the registrations of backends. They
// describe the processes that ran when a backup was taken, so a restore ignores them.
//
// A node records which entry of the Raft log it is applying. If the node dies meanwhile, that entry
// is a suspect, because applying it again may crash or hang the node again. Recover can drop
// entries, either all from an index on (--until) or single ones (--skip).
package datacmd

import "io"

// Streams holds a subcommand's input and output.
type Streams struct {
	In       io.Reader
	Out, Err io.Writer // for results and for progress messages
}
