package termtext

import "testing"

// Ordinary Unicode text is kept. Each control character, line separator and change of text
// direction becomes a dot.
func TestSanitize(t *testing.T) {
	for text, want := range map[string]string{
		"h1 → größer":           "h1 → größer",
		"\x1b[2J\n\t\x7f\u009b": ".[2J....",
		"a\u2028\u202e\u2066b":  "a...b",
	} {
		if got := Sanitize(text); got != want {
			t.Errorf("Sanitize(%q) = %q, want %q", text, got, want)
		}
	}
}
