package conftext

import "testing"

// TestAsTyped: quotes and spaces that a word processor or a web page has changed mean what was typed; text in plain
// quotes stays.
func TestAsTyped(t *testing.T) {
	for text, want := range map[string]string{
		"\u3000add_header\u00a0X “a b”;":  ` add_header X "a b";`,
		"root = „/srv“ # it’s":            `root = "/srv" # it’s`,
		"a ‘b c’ «d»":                     `a "b c" "d"`,
		"\u200brespond \"“it’s” \u00a0\"": "respond \"“it’s” \u00a0\"",
		"x 'a' “b”":                       "x 'a' “b”",
	} {
		if got := NormalizeTypography(text); got != want {
			t.Errorf("%q became %q, want %q", text, got, want)
		}
	}
}
