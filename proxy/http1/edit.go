package http1

import (
	"bytes"
	"fmt"
	"net/url"
	"slices"
	"strings"
)

// Edit is a change to the headers of a message that is about to be sent. Create it with ParseEdit,
// SetField or AddField.
type Edit struct {
	name   string
	keep   bool // existing headers with this name are kept
	remove bool // no header is added
	value  []valuePart
}

// valuePart is a part of a header value: either literal text or a variable.
type valuePart struct {
	text     string
	variable int // index in variables, or -1 for literal text
}

// variables lists the names that may appear in braces in a header value.
var variables = [...]string{"client", "host", "proto", "id", "user", "port", "uri", "server"}

// Values holds the values of the variables for one message, in this order:
//
//   - client: the client's address
//   - host: the host as received
//   - proto: http or https
//   - id: the request ID
//   - user: the name with which the client has authenticated
//   - port: the port to which the client has connected
//   - uri: the path and query as received
//   - server: the name of the backend
type Values [len(variables)][]byte

// ParseEdit parses one of these forms:
//
//	NAME:VALUE    sets a header
//	+NAME:VALUE   adds a header
//	-NAME         removes all headers with that name
//
// VALUE is percent-encoded, and may contain variables such as {host}; see Values. Headers that
// frame the message or belong to the connection cannot be edited.
func ParseEdit(text string) (e Edit, err error) {
	name, value, hasValue := strings.Cut(text, ":")
	if bare, ok := strings.CutPrefix(name, "-"); ok {
		name, e.remove = bare, true
	} else if bare, ok := strings.CutPrefix(name, "+"); ok {
		name, e.keep = bare, true
	}
	e.name = name
	switch {
	case !IsToken(name):
		return e, fmt.Errorf("%q is not the name of a header; X-Env:prod sets one, +X-Env:prod adds one, -X-Env removes it", name)
	case e.remove == hasValue: // a removal must have no value, and the other forms need one
		return e, fmt.Errorf("%q: X-Env:prod sets a header, +X-Env:prod adds one, -X-Env removes it", text)
	}
	switch identify([]byte(name)) {
	case nameContentLength, nameTransferEncoding, nameLookalike, nameConnection, nameKeepAlive, nameProxyConnection,
		nameTE, nameUpgrade, nameExpect, nameHTTP2Settings, nameTrailer, nameMaxForwards, nameIdempotencyKey:
		return e, fmt.Errorf("%s cannot be changed: the proxy derives it from the message and the connection", name)
	case nameHost:
		if e.remove || e.keep {
			return e, fmt.Errorf("a request has one Host; Host:app.internal replaces it")
		}
	}
	if e.remove {
		return e, nil
	}
	value, err = url.PathUnescape(value)
	if err != nil || !IsValue(value) {
		return e, fmt.Errorf("%q cannot be the value of a header; %%20 is a space, %%25 a %%", value)
	}
	e.value = parseValue(strings.TrimSpace(value))
	return e, nil
}

// SetField returns an edit that sets a header to a literal value. If the value is empty, the edit
// removes the header.
func SetField(name, value string) (Edit, error) {
	e, err := AddField(name, value)
	e.keep, e.remove = false, value == ""
	return e, err
}

// AddField returns an edit that adds a header with a literal value.
func AddField(name, value string) (Edit, error) {
	e, err := ParseEdit("-" + name) // only to validate the name
	if err == nil && !IsValue(value) {
		err = fmt.Errorf("%q cannot be the value of a header", value)
	}
	e.keep, e.remove = true, false
	e.value = []valuePart{{text: value, variable: -1}}
	return e, err
}

// parseValue splits a header value into literal text and variables.
func parseValue(value string) (all []valuePart) {
	for value != "" {
		before, rest, braced := strings.Cut(value, "{")
		if before != "" {
			all = append(all, valuePart{text: before, variable: -1})
		}
		if !braced {
			break
		}
		name, after, closed := strings.Cut(rest, "}")
		i := slices.Index(variables[:], name)
		if !closed || i < 0 {
			all = append(all, valuePart{text: "{", variable: -1}) // not a variable; the brace may be part of JSON, for example
			value = rest
			continue
		}
		all = append(all, valuePart{variable: i})
		value = after
	}
	return all
}

// Merge returns the edits of common followed by edits. An edit of common is omitted if edits sets
// or removes the same header.
func Merge(common, edits []Edit) (all []Edit) {
	for _, c := range common {
		if !slices.ContainsFunc(edits, func(e Edit) bool { return !e.keep && strings.EqualFold(e.name, c.name) }) {
			all = append(all, c)
		}
	}
	return append(all, edits...)
}

// Apply edits the header section b[at:] in place and returns the updated slice. v may be nil if the
// edits contain no variables.
func Apply(b []byte, at int, edits []Edit, v *Values) []byte {
	nextLine := func(from int) int { return from + bytes.IndexByte(b[from:], '\n') + 1 }
	// Skip the start line, and move the lines that stay to the front. to is where the next one goes.
	line := nextLine(at)
	to, end := line, len(b)-2 // end is the start of the final empty line
	for line < end {
		after := nextLine(line)
		if !isRemoved(b[line:after], edits) {
			to += copy(b[to:], b[line:after])
		}
		line = after
	}
	b = b[:to]
	for i := range edits {
		e := &edits[i]
		if e.remove {
			continue
		}
		b = append(append(b, e.name...), ':', ' ')
		for _, p := range e.value {
			if p.variable >= 0 {
				b = append(b, v[p.variable]...)
			} else {
				b = append(b, p.text...)
			}
		}
		b = append(b, '\r', '\n')
	}
	return append(b, '\r', '\n')
}

// isRemoved reports whether one of the edits removes or replaces the header line.
func isRemoved(line []byte, edits []Edit) bool {
	for i := range edits {
		e := &edits[i]
		if n := len(e.name); !e.keep && len(line) > n && line[n] == ':' && strings.EqualFold(string(line[:n]), e.name) {
			return true
		}
	}
	return false
}
