package engine

import (
	"slices"
	"strconv"
	"strings"

	"pingd/kv/engine/keyspace"
)

const (
	defaultScanCount = 10      // as in Redis
	maxScanCount     = 1 << 20 // a larger COUNT is reduced to this
)

// scanOptions are the options of SCAN, HSCAN, SSCAN and ZSCAN.
type scanOptions struct {
	Count int
	Match []byte // nil matches all names
	Type  []byte // nil matches all types

	NoValues bool // NOVALUES of HSCAN or NOSCORES of ZSCAN
}

// isNoScores reports whether an argument is NOSCORES, an option of Valkey's ZSCAN.
func isNoScores(arg []byte) bool { return isWord(arg, "NOSCORES") }

// parseScan parses the options from argument i on. Only SCAN, which sets withType, accepts TYPE.
func (c *Call) parseScan(i int, withType bool) (o scanOptions, ok bool) {
	o.Count = defaultScanCount
	for ; i < len(c.Args); i += 2 {
		// Each of these two options is unknown in log entries from before its introduction.
		noValues := isWord(c.Args[i], "NOVALUES") && c.Spec.Name == "hscan" && (!c.Writes || c.Level >= fieldExpiryLevel)
		noScores := isNoScores(c.Args[i]) && c.Spec.Name == "zscan" && c.Level >= redis8Level
		if noValues || noScores {
			o.NoValues = true
			i-- // this option has no value
			continue
		}
		last := i+1 == len(c.Args)
		switch {
		case !last && isWord(c.Args[i], "COUNT"):
			n, ok := c.ArgInt(i + 1)
			if !ok {
				return o, false
			}
			if n < 1 {
				c.Fail(msgSyntax)
				return o, false
			}
			o.Count = int(min(n, maxScanCount))
		case !last && isWord(c.Args[i], "MATCH"):
			o.Match = c.Args[i+1]
			if string(o.Match) == "*" {
				o.Match = nil
			}
		case !last && withType && isWord(c.Args[i], "TYPE"):
			o.Type = lowerBytes(c.Args[i+1])
		default:
			c.Fail(msgSyntax)
			return o, false
		}
	}
	return o, true
}

func lowerBytes(b []byte) []byte {
	b = slices.Clone(b)
	for i, ch := range b {
		if 'A' <= ch && ch <= 'Z' {
			b[i] = ch + 'a' - 'A'
		}
	}
	return b
}

// ArgCursor parses argument i as a cursor. As in Redis, it may have a sign, and the empty string is
// 0. Log entries before scriptLevel reject both.
func (c *Call) ArgCursor(i int) (uint64, bool) {
	text := string(c.Args[i])
	strict := c.Writes && c.Level < scriptLevel
	if text == "" && !strict {
		return 0, true
	}
	digits := strings.TrimPrefix(text, "-")
	if digits == text {
		digits = strings.TrimPrefix(text, "+")
	}
	n, err := strconv.ParseUint(digits, 10, 64)
	if err != nil || (strict && digits != text) {
		c.Fail(msgCursor)
		return 0, false
	}
	if text[0] == '-' {
		n = -n
	}
	return n, true
}

// selects reports whether a key passes MATCH and TYPE.
func (o *scanOptions) selects(c *Call, ent *keyspace.Entry) bool {
	return (o.Match == nil || c.matchPattern(o.Match, ent.Name())) &&
		(o.Type == nil || string(o.Type) == ent.Val.Type().Name)
}
