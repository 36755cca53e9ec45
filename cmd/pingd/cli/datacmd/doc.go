// Package datacmd implements the subcommands for data in files: backup, restore, check and
// recover. A backup file is complete or does not exist, a restore reads its file to the end
// before it changes anything, and recover explains what may be lost, and what it drops,
// before it acts.
package datacmd

import "io"

// Streams are where a subcommand reads and writes.
type Streams struct {
	In       io.Reader
	Out, Err io.Writer // Out: results; Err: progress
}
