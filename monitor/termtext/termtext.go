// Package termtext makes untrusted text safe to print on a terminal. Names, log lines and error
// messages come from users and from other machines, and must not be able to send escape sequences.
package termtext

import (
	"strings"
	"unicode"
)

// Sanitize replaces control characters, line separators and the characters that change the
// direction of text with dots.
func Sanitize(s string) string {
	return strings.Map(func(r rune) rune {
		separator := r == '\u2028' || r == '\u2029'
		embeddingOrOverride := r >= '\u202a' && r <= '\u202e'
		isolate := r >= '\u2066' && r <= '\u2069'
		if unicode.IsControl(r) || separator || embeddingOrOverride || isolate {
			return '.'
		}
		return r
	}, s)
}
