package http1

// Character classes. They are bits in a single table, because the parser spends most of its time on
// one lookup per byte.
const (
	isToken  uint8 = 1 << iota // RFC 9110 section 5.6.2
	isValue                    // field-content, SP, HTAB and obs-text: RFC 9110 section 5.5
	isTarget                   // allowed in a request target; IsTarget also allows a backslash in the query
	isURI                      // visible ASCII, except for #, backslash and the characters that delimit a URI in text
	isHost                     // reg-name without the comma: RFC 3986 section 3.2.2
	isHex
	isDigit
)

// charClass holds, for each byte, the bits of the classes to which it belongs.
var charClass = buildCharClasses()

func buildCharClasses() (table [256]uint8) {
	for c := range 256 {
		b := byte(c)
		switch {
		case b >= '0' && b <= '9':
			table[c] |= isToken | isHost | isHex | isDigit
		case b >= 'a' && b <= 'f', b >= 'A' && b <= 'F':
			table[c] |= isToken | isHost | isHex
		case b >= 'g' && b <= 'z', b >= 'G' && b <= 'Z':
			table[c] |= isToken | isHost
		}
		if b == '\t' || (b >= ' ' && b != 0x7f) {
			table[c] |= isValue
		}
		if b > ' ' && b != 0x7f && b != '#' && b != '\\' {
			table[c] |= isTarget
		}
		if b > ' ' && b < 0x7f {
			table[c] |= isURI
		}
	}
	// isTarget is wider than RFC 3986, because browsers, curl and others send quotes, braces, UTF-8
	// and more without escaping them, and backends agree on their meaning. Only two visible
	// characters are excluded. A valid request has no fragment (#), and attacks exploit the fact
	// that only some backends strip it. Some backends treat a backslash in a path as a slash.
	for _, b := range []byte("#\"<>\\") {
		table[b] &^= isURI
	}
	for _, b := range []byte("!#$%&'*+-.^_`|~") {
		table[b] |= isToken
	}
	for _, b := range []byte("-._~%!$&'()*+;=") {
		table[b] |= isHost
	}
	return table
}

// allInClass reports whether every byte of b is in the class c.
func allInClass(b []byte, c uint8) bool {
	for _, x := range b {
		if charClass[x]&c == 0 {
			return false
		}
	}
	return true
}

// foldEqual compares b with s, ignoring case. s must consist of lower-case letters, digits and
// dashes. b must consist of token characters; otherwise setting the case bit could make different
// bytes equal.
func foldEqual(b []byte, s string) bool {
	if len(b) != len(s) {
		return false
	}
	for i := range b {
		if b[i]|0x20 != s[i] {
			return false
		}
	}
	return true
}

func trimSpace(b []byte) []byte {
	for len(b) > 0 && (b[0] == ' ' || b[0] == '\t') {
		b = b[1:]
	}
	for len(b) > 0 && (b[len(b)-1] == ' ' || b[len(b)-1] == '\t') {
		b = b[:len(b)-1]
	}
	return b
}

// nextToken cuts the first element off a comma-separated list (RFC 9110
// section 5.6.1), empty elements included.
func nextToken(list []byte) (token, rest []byte, more bool) {
	for i, c := range list {
		if c == ',' {
			return trimSpace(list[:i]), list[i+1:], true
		}
	}
	return trimSpace(list), nil, false
}
