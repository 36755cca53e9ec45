// Package datacmd implements the subcommands that work with the store's data: backup, restore,
// check and recover.
//
// They are careful not to make things worse. A backup file is either complete or absent. A restore
// reads its whole file before it changes anything. Recover explains what may be lost, and what it
// will drop, before it acts.
package datacmd

import "io"

// Streams holds a subcommand's input and output.
type Streams struct {
	In       io.Reader
	Out, Err io.Writer // for results and for progress messages
}
