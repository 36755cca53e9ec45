package glob

import (
	"bytes"
	"math"
	"strings"
	"testing"
)

// TestMatch covers each element of the syntax, including Redis's treatment of unclosed classes and
// a trailing backslash.
func TestMatch(t *testing.T) {
	for _, test := range []struct {
		pattern, s string
		want       bool
	}{
		{"", "", true},
		{"", "a", false},
		{"*", "", true},
		{"*", "abc", true},
		{"a*", "abc", true},
		{"a*", "bc", false},
		{"*c", "abc", true},
		{"a*c", "abbc", true},
		{"a*c", "abcd", false},
		{"a?c", "abc", true},
		{"a?c", "ac", false},
		{"[abc]", "b", true},
		{"[abc]", "d", false},
		{"[^abc]", "d", true},
		{"[^abc]", "a", false},
		{"[a-c]x", "bx", true},
		{"[c-a]", "b", true},
		{"[a-c]", "d", false},
		{"[", "a", false},
		{"[a", "a", true},
		{`\*`, "*", true},
		{`\*`, "a", false},
		{`[\]]`, "]", true},
		{`a\`, `a\`, true},
		{"a**b", "ab", true},
		{"*a*b*", "xxaxxbxx", true},
		{"*a*b*", "xxbxxa", false},
		{"a*b*c", "abcbc", true},
		{"[a-]", "-", false},
		{"news.*", "news.tech", true},
		{"[-+]sdown", "-sdown", true},
		{"[-+]sdown", "xsdown", false},
		{"[^-]sdown", "-sdown", false},
		{"[", "[", false},
		{"+*-master", "+switch-master", true},
		{"a**", "a", true},
	} {
		if got := Match([]byte(test.pattern), []byte(test.s)); got != test.want {
			t.Errorf("Match(%q, %q) = %v", test.pattern, test.s, got)
		}
	}
}

// A recursive search takes exponential time for the first pattern.
func TestMatchTimeIsBounded(t *testing.T) {
	pattern := []byte(strings.Repeat("a*", 5000) + "b")
	s := bytes.Repeat([]byte("a"), 1<<20)
	if matched, compared := MatchWithin(pattern, s, math.MaxInt); matched || compared > 2*len(s) {
		t.Errorf("matched: %v, after %d comparisons", matched, compared)
	}
	// Here each position is compared with the complete pattern, until maxSteps ends the search.
	pattern = []byte("*" + strings.Repeat("a", 5000) + "b")
	if matched, compared := MatchWithin(pattern, s, 2*maxSteps); matched || compared > maxSteps {
		t.Errorf("matched: %v, after %d comparisons", matched, compared)
	}
}

func TestPrefix(t *testing.T) {
	for pattern, want := range map[string]string{"": "", "abc": "abc", "/app/*": "/app/", "a?": "a", "a[b]": "a", `a\*`: "a"} {
		if got := string(Prefix([]byte(pattern))); got != want {
			t.Errorf("Prefix(%q) = %q, want %q", pattern, got, want)
		}
	}
}

// matchRecursively is a simple matcher for comparison. It takes exponential time.
func matchRecursively(p, s []byte) bool {
	if len(p) == 0 {
		return len(s) == 0
	}
	if p[0] == '*' {
		return matchRecursively(p[1:], s) || (len(s) > 0 && matchRecursively(p, s[1:]))
	}
	if len(s) == 0 {
		return false
	}
	next, ok := matchElement(p, 0, s[0])
	return ok && matchRecursively(p[next:], s[1:])
}

func FuzzMatch(f *testing.F) {
	f.Add([]byte("a*[b-d]?"), []byte("axxcz"))
	f.Add([]byte(`[^a\]*`), []byte("]]"))
	f.Fuzz(func(t *testing.T, pattern, s []byte) {
		got := Match(pattern, s)
		if len(pattern) <= 8 && len(s) <= 10 && got != matchRecursively(pattern, s) {
			t.Errorf("Match(%q, %q) = %v", pattern, s, got)
		}
		if got && !bytes.HasPrefix(s, Prefix(pattern)) {
			t.Errorf("Prefix(%q) is not a prefix of %q", pattern, s)
		}
	})
}
