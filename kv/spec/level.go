package spec

// Level is the newest log format version that this program supports. The code calls a log format
// version a level.
//
// All nodes must apply every log entry in the same way, so a new command may enter the log only
// once every node supports it. Each entry therefore records its level, and commands of a higher
// level are treated as unknown while the entry is applied.
//
// A command that is added after a release gets the next level, and so does any change to the effect
// that an existing command has on the data. Value types have levels too; see value.Type.Level.
const Level uint8 = 6
