package glob

import "math"

// maxSteps bounds the time of one Match to about a tenth of a second.
const maxSteps = 1 << 24

// Match reports whether s matches pattern, in the syntax of KEYS, SCAN and PSUBSCRIBE: * matches
// any bytes, ? matches one byte, [abc], [a-z] and [^a] match one byte of a class, and \x matches
// the byte x. Unlike in Redis, several consecutive * also match the empty string.
//
// Match backtracks only to the last *, because an earlier * never needs to match more. The cost is
// therefore at most len(pattern) x len(s). After maxSteps, Match returns false, which is the same
// on every replica.
func Match(pattern, s []byte) bool {
	matched, _ := MatchWithin(pattern, s, math.MaxInt)
	return matched
}

// MatchWithin is like Match, but also returns how many bytes of the pattern it compared. It gives
// up and returns false when that number exceeds limit.
func MatchWithin(pattern, s []byte, limit int) (matched bool, compared int) {
	p, i := 0, 0          // the positions in pattern and in s
	star, resume := -1, 0 // where the pattern continues after the last *, and where in s
	for steps := 0; i < len(s) && steps < maxSteps; steps++ {
		if compared > limit {
			return false, compared
		}
		if p < len(pattern) && pattern[p] == '*' {
			for p < len(pattern) && pattern[p] == '*' {
				p++
				compared++
			}
			if p == len(pattern) {
				return true, compared
			}
			star, resume = p, i
			continue
		}
		next, ok := matchElement(pattern, p, s[i])
		compared += max(next-p, 1)
		if ok {
			p, i = next, i+1
			continue
		}
		if star < 0 {
			return false, compared
		}
		// Let the last * match one more byte, and try again from there.
		resume++
		p, i = star, resume
	}
	for p < len(pattern) && pattern[p] == '*' {
		p++
		compared++
	}
	return i == len(s) && p == len(pattern), compared
}

// matchElement matches a single byte against the pattern element at p, which is not *, and returns
// the start of the next element.
func matchElement(pattern []byte, p int, c byte) (next int, ok bool) {
	if p >= len(pattern) {
		return p, false
	}
	switch pattern[p] {
	case '?':
		return p + 1, true
	case '[':
		return matchClass(pattern, p+1, c)
	case '\\':
		if p+1 < len(pattern) {
			p++
		}
	}
	return p + 1, pattern[p] == c
}

// matchClass matches c against the class whose [ is before p. As in Redis, a class without ]
// ends with the pattern, and the bounds of a range may be in any order.
func matchClass(pattern []byte, p int, c byte) (next int, ok bool) {
	negated := p < len(pattern) && pattern[p] == '^'
	if negated {
		p++
	}
	match := false
	for ; ; p++ {
		switch {
		case p >= len(pattern):
			return p, match != negated
		case pattern[p] == '\\' && p+1 < len(pattern):
			p++
			match = match || pattern[p] == c
		case pattern[p] == ']':
			return p + 1, match != negated
		case p+2 < len(pattern) && pattern[p+1] == '-':
			lo, hi := min(pattern[p], pattern[p+2]), max(pattern[p], pattern[p+2])
			match = match || (lo <= c && c <= hi)
			p += 2
		default:
			match = match || pattern[p] == c
		}
	}
}

// Prefix returns the longest literal prefix of the pattern. Every string that the pattern matches
// begins with it.
func Prefix(pattern []byte) []byte {
	for i, c := range pattern {
		switch c {
		case '*', '?', '[', '\\':
			return pattern[:i]
		}
	}
	return pattern
}
