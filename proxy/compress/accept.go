package compress

import (
	"bytes"

	"pingd/proxy/http1"
)

// acceptEncoding holds the weights in a client's Accept-Encoding headers (RFC 9110 section 12.5.3).
type acceptEncoding struct {
	codings            [len(codings)]weight // indexed by Coding
	identity, wildcard weight
	malformed          bool
}

// weight is a quality value in thousandths, plus 1. The zero value means that the client did not
// list the coding.
type weight int16

const (
	minAcceptableWeight weight = 2    // q=0.001
	defaultWeight       weight = 1001 // q=1
)

// lowerTo sets w to q unless w already holds a lower weight. If a client lists a coding twice, the
// lower weight wins.
func (w *weight) lowerTo(q weight) {
	if *w == 0 || q < *w {
		*w = q
	}
}

// parse adds the value of one Accept-Encoding header. A client that sends a malformed header gets
// uncompressed responses.
func (a *acceptEncoding) parse(list []byte) {
	for more := true; more; {
		var item []byte
		item, list, more = bytes.Cut(list, []byte(","))
		item = trimSpace(item)
		if len(item) == 0 {
			continue // RFC 9110 section 5.6.1.2
		}
		coding, param, weighted := bytes.Cut(item, []byte(";"))
		coding = bytes.TrimRight(coding, " \t")
		q, ok := defaultWeight, true
		if weighted {
			q, ok = parseWeight(bytes.TrimLeft(param, " \t"))
		}
		if !ok || !http1.IsToken(coding) {
			a.malformed = true
			return
		}
		if c := codingOf(coding); c != 0 {
			a.codings[c].lowerTo(q)
		} else if foldEqual(coding, "identity") {
			a.identity.lowerTo(q)
		} else if string(coding) == "*" {
			a.wildcard.lowerTo(q)
		}
	}
}

// best returns the offered coding with the highest weight, or the first of them if there is a tie.
// It returns 0 if the client accepts none of them or prefers no compression.
func (a *acceptEncoding) best(offered []Coding) (best Coding) {
	if a.malformed {
		return 0
	}
	// A coding must be acceptable, and rank at least as high as no compression ("identity").
	threshold := max(a.orWildcard(a.identity), minAcceptableWeight)
	for _, c := range offered {
		if q := a.orWildcard(a.codings[c]); q >= threshold {
			best, threshold = c, q+1
		}
	}
	return best
}

// orWildcard returns w, or the weight of "*" if w is not set.
func (a *acceptEncoding) orWildcard(w weight) weight {
	if w == 0 {
		return a.wildcard
	}
	return w
}

// parseWeight parses a parameter such as "q=0.5" (RFC 9110 section 12.4.2).
func parseWeight(b []byte) (weight, bool) {
	if len(b) < len("q=0") || len(b) > len("q=0.000") {
		return 0, false
	}
	namedQ := (b[0] == 'q' || b[0] == 'Q') && b[1] == '='
	if !namedQ || (b[2] != '0' && b[2] != '1') {
		return 0, false
	}
	q, unit := weight(b[2]-'0')*1000, weight(100) // in thousandths; unit is the value of the next decimal place
	if len(b) > len("q=0") && b[3] != '.' {
		return 0, false
	}
	for _, d := range b[min(len("q=0."), len(b)):] {
		if d < '0' || d > '9' {
			return 0, false
		}
		q += weight(d-'0') * unit
		unit /= 10
	}
	return q + 1, q <= 1000
}

func trimSpace(b []byte) []byte { return bytes.Trim(b, " \t") }

// foldEqual reports whether b equals s, ignoring case. s must be in lower case.
func foldEqual(b []byte, s string) bool {
	return len(b) == len(s) && bytes.EqualFold(b, []byte(s))
}
