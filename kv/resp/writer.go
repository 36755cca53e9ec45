package resp

import (
	"math"
	"strconv"
)

// Writer appends replies to Out in the protocol version of one connection. In RESP2, each type that
// exists only in RESP3 is replaced by its usual substitute. Writer allocates only when Out grows.
// It is not safe for concurrent use.
type Writer struct {
	Out   []byte
	Proto uint8 // RESP2 or RESP3

	// Failed, unless nil, is called with the text of each error reply.
	Failed func(text string)

	begin, limit int  // where in Out the current reply starts, and the length that Out may reach
	tooLarge     bool // the current reply has exceeded the limit
}

// minReply is how many bytes a reply may always have, however long Out is already.
const minReply = 64 << 10

// Begin starts a reply that may grow Out to limit bytes. Strings that do not fit are left out, and
// Finish then removes the entire reply. Without Begin there is no limit.
func (w *Writer) Begin(limit int) { w.begin, w.limit, w.tooLarge = len(w.Out), limit, false }

// TooLarge reports whether the reply has exceeded the limit of Begin: writing more of
// it is pointless.
func (w *Writer) TooLarge() bool { return w.tooLarge }

// Finish ends the reply that Begin started. If the reply was too large, Finish removes it and
// returns false, and the caller should reply with an error instead.
func (w *Writer) Finish() bool {
	if w.tooLarge {
		w.Out, w.tooLarge = w.Out[:w.begin], false
		return false
	}
	return true
}

// fits reports whether the reply may have n more bytes.
func (w *Writer) fits(n int) bool {
	if size := len(w.Out) + n; w.limit > 0 && size > w.limit && size-w.begin > minReply {
		w.tooLarge = true
	}
	return !w.tooLarge
}

// Fail appends an error reply. text begins with its code, such as ERR; CR and LF in
// it become spaces.
func (w *Writer) Fail(text string) {
	if w.Failed != nil {
		w.Failed(text)
	}
	w.Out = AppendError(w.Out, text)
}

// OK appends the status OK.
func (w *Writer) OK() { w.Out = append(w.Out, "+OK\r\n"...) }

// Status appends a simple string, which holds no CR or LF.
func (w *Writer) Status(s string) { w.Out = appendStatus(w.Out, s) }

// Int appends an integer.
func (w *Writer) Int(n int64) { w.Out = AppendInt(w.Out, n) }

// Bulk appends a bulk string.
func (w *Writer) Bulk(b []byte) {
	if w.fits(len(b)) {
		w.Out = AppendBulk(w.Out, b)
	}
}

// BulkString appends a bulk string.
func (w *Writer) BulkString(s string) {
	if w.fits(len(s)) {
		w.Out = AppendBulkString(w.Out, s)
	}
}

// Verbatim appends text for people to read: a bulk string in RESP2.
func (w *Writer) Verbatim(text string) { w.VerbatimAs("txt", text) }

// VerbatimAs is like Verbatim, but takes the three-character name of the text's format.
func (w *Writer) VerbatimAs(format, text string) {
	if w.Proto < RESP3 {
		w.BulkString(text)
		return
	}
	if w.fits(len(text)) {
		w.Out = appendHeader(w.Out, '=', len("txt:")+len(text))
		w.Out = append(append(append(w.Out, (format + "   ")[:3]...), ':'), text...)
		w.Out = append(w.Out, crlf...)
	}
}

// Bool appends a boolean: 1 or 0 in RESP2.
func (w *Writer) Bool(v bool) {
	text := ":0\r\n"
	switch {
	case w.Proto >= RESP3 && v:
		text = "#t\r\n"
	case w.Proto >= RESP3:
		text = "#f\r\n"
	case v:
		text = ":1\r\n"
	}
	w.Out = append(w.Out, text...)
}

// Double appends a floating point number with the 17 digits of Redis 7.0: a bulk
// string in RESP2.
func (w *Writer) Double(f float64) {
	var buf [32]byte
	text := buf[:0]
	switch {
	case math.IsInf(f, 1):
		text = append(text, "inf"...)
	case math.IsInf(f, -1):
		text = append(text, "-inf"...)
	case math.IsNaN(f):
		text = append(text, "nan"...)
	default:
		text = strconv.AppendFloat(text, f, 'g', 17, 64)
	}
	w.appendNumber(',', text)
}

// Decimal appends a floating point number given as text: a bulk string in RESP2.
func (w *Writer) Decimal(text []byte) { w.appendNumber(',', text) }

// BigNumber appends an integer of any size, given in decimal digits: a bulk string in
// RESP2.
func (w *Writer) BigNumber(digits []byte) { w.appendNumber('(', digits) }

func (w *Writer) appendNumber(kind byte, text []byte) {
	if w.Proto < RESP3 {
		w.Out = AppendBulk(w.Out, text)
		return
	}
	w.Out = append(append(append(w.Out, kind), text...), crlf...)
}

// Null appends the null: a null bulk string in RESP2.
func (w *Writer) Null() { w.Out = AppendNull(w.Out, w.Proto) }

// NullArray appends the null in place of an array: *-1 in RESP2.
func (w *Writer) NullArray() { w.Out = appendNullArray(w.Out, w.Proto) }

// Array appends the header of an array. The next n replies are its elements.
func (w *Writer) Array(n int) { w.Out = appendHeader(w.Out, '*', n) }

// ArrayFrom wraps the n replies in Out[start:] in an array. It is for callers that learn the number
// of elements only by writing them.
func (w *Writer) ArrayFrom(start, n int) { w.insertHeader(start, '*', n) }

// Map appends the header of a map, or of an array in RESP2. The next 2n replies are its keys and
// values.
func (w *Writer) Map(n int) { w.Out = appendMap(w.Out, w.Proto, n) }

// Set appends the header of a set, or of an array in RESP2. The next n replies are its members.
func (w *Writer) Set(n int) { w.Out = appendHeader(w.Out, w.setKind(), n) }

// SetFrom is ArrayFrom for a set.
func (w *Writer) SetFrom(start, n int) { w.insertHeader(start, w.setKind(), n) }

// MapFrom is ArrayFrom for a map of n keys and their values. It is an array in RESP2.
func (w *Writer) MapFrom(start, n int) {
	if w.Proto >= RESP3 {
		w.insertHeader(start, '%', n)
	} else {
		w.insertHeader(start, '*', 2*n)
	}
}

func (w *Writer) setKind() byte {
	if w.Proto >= RESP3 {
		return '~'
	}
	return '*'
}

// insertHeader inserts the header of an aggregate of length n at Out[start].
func (w *Writer) insertHeader(start int, kind byte, n int) {
	var buf [24]byte
	head := appendHeader(buf[:0], kind, n)
	end := len(w.Out)
	w.Out = append(w.Out, head...)
	copy(w.Out[start+len(head):], w.Out[start:end])
	copy(w.Out[start:], head)
}

// Push appends the header of an out-of-band message of n elements, or of an array in RESP2.
func (w *Writer) Push(n int) { w.Out = AppendPush(w.Out, w.Proto, n) }

// Strings appends an array of bulk strings.
func (w *Writer) Strings(list []string) {
	w.Array(len(list))
	for _, s := range list {
		w.BulkString(s)
	}
}

// Statuses appends a set of simple strings.
func (w *Writer) Statuses(list []string) {
	w.Set(len(list))
	for _, s := range list {
		w.Status(s)
	}
}

// Help appends the reply to the HELP subcommand of a container command: lines
// describe its other subcommands.
func (w *Writer) Help(command string, lines ...string) {
	w.Array(len(lines) + 3) // the first line, and the two lines about HELP
	w.Status(command + " <subcommand> [<arg> [value] [opt] ...]. Subcommands are:")
	for _, l := range lines {
		w.Status(l)
	}
	w.Status("HELP")
	w.Status("    Prints this help.")
}
