package resp

import "strings"

// Texts of error replies that many commands share.
const (
	MsgSyntax     = "ERR syntax error"
	MsgNotInteger = "ERR value is not an integer or out of range"
)

// maxQuoted is the number of bytes of a client's arguments that an error reply quotes.
const maxQuoted = 128

// Quote returns the first 128 bytes of b, for use in an error reply.
func Quote(b []byte) string { return string(b[:min(len(b), maxQuoted)]) }

// MsgWrongArity is the error reply to a call of the command name with the wrong number
// of arguments. A subcommand is named container|subcommand.
func MsgWrongArity(name string) string {
	return "ERR wrong number of arguments for '" + name + "' command"
}

// MsgUnknownSubcommand is the error reply to a subcommand that does not exist.
func MsgUnknownSubcommand(container string, sub []byte) string {
	return "ERR unknown subcommand '" + Quote(sub) + "'. Try " + strings.ToUpper(container) + " HELP."
}

// MsgBadSubcommand is the error reply for a subcommand whose number of arguments Redis checks only
// after it has looked up the subcommand.
func MsgBadSubcommand(container string, sub []byte) string {
	return "ERR unknown subcommand or wrong number of arguments for '" + Quote(sub) + "'. Try " +
		strings.ToUpper(container) + " HELP."
}

// MsgUnknownCommand is the error reply to a command that does not exist. It quotes the
// name and the first arguments.
func MsgUnknownCommand(args [][]byte) string {
	var b strings.Builder
	b.WriteString("ERR unknown command '" + Quote(args[0]) + "', with args beginning with: ")
	for length, i := 0, 1; i < len(args) && length < maxQuoted; i++ {
		quoted := "'" + string(args[i][:min(len(args[i]), maxQuoted-length)]) + "' "
		length += len(quoted)
		b.WriteString(quoted)
	}
	return b.String()
}
