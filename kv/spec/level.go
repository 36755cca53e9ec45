package spec

// Level is the newest log format version that this program knows. All nodes must do the same with
// every log entry, so a command that an older version does not know may be in the log only after no
// node runs that version. Each entry has a level, and does not find commands above it.
//
// Commands added after a release are of the next level, and so is a changed effect on the data.
// Types of values have levels too: value.Type.Level.
const Level uint8 = 6
