package conftext

import "testing"

// Typographic quotes and special spaces are replaced by their ASCII forms, except inside ASCII
// quotes.
func TestNormalizeTypography(t *testing.T) {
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
