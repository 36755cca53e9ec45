package acl

import (
	"bytes"
	"math/rand/v2"
	"strings"
	"testing"

	"pingd/kv/spec"
)

var onlyGet = []*spec.Command{spec.Named("get")}

func userWith(t *testing.T, rules ...string) *User {
	t.Helper()
	u, err := NewUser().With(rules)
	if err != nil {
		t.Fatal(err)
	}
	return u
}

// An empty to stands for a range without an end.
func TestPermitsRange(t *testing.T) {
	for _, c := range []struct {
		rules, from, to string
		want            bool
	}{
		{"~/a/*", "/a/", "/a0", true},
		{"~/a/*", "/a/x", "/a/y", true},
		{"~/a/*", "/a", "/a0", false},
		{"~/a/*", "/a/", "/a0\x00", false},
		{"~/a/*", "/a/", "", false},
		{"~/a/* ~/a0", "/a/", "/a0\x00", true},
		{"~a* ~b* ~c*", "a", "d", true},
		{"~a* ~c*", "a", "d", false},
		{"~a* (~b* +get)", "a", "c", false}, // one selector must permit all keys
		{"~[a-c]*", "a", "d", true},
		{"~/a/*/leader/*", "/a/x/leader/", "/a/x/leader0", true},
		{"~/a/*/leader", "/a/", "/a0", false},
		{"~a", "a", "a\x00", true},
		{"~a", "a", "b", false},
		{`~a\*`, "a*", "a+", false},
		{"~a[*", "a*", "a+", false},
		{`~a[\]*`, "a*", "a+", false},
		{"~a[!-]*", "a*", "a+", false},
		{"%R~*", "\x00", "", true},
		{"%W~*", "\x00", "", false},
		{"~?*", "\x00", "", true},
		{"~\xff*", "\xff", "", true},
		{"~a*", "b", "a", false},
		{"~????*", "aaaa", "aaab", true},
		{"~* -get", "a", "b", false},
		{"~? ~?? ~??? ~????*", "a", "b", false}, // true, but too much work to find out
	} {
		var to []byte
		if c.to != "" {
			to = []byte(c.to)
		}
		u := userWith(t, strings.Split("+get "+c.rules, " ")...)
		if got := u.PermitsRange(onlyGet, spec.Access, []byte(c.from), to); got != c.want {
			t.Errorf("%s on [%q, %q): %v", c.rules, c.from, c.to, got)
		}
	}
}

// If random patterns permit a range, GET is permitted for every short key in it.
func TestPermittedRangeHasOnlyPermittedKeys(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	const letters = "\x00*]abc\xff"
	keys := []string{""}
	for i := 0; len(keys[i]) < 3; i++ {
		for j := range len(letters) {
			keys = append(keys, keys[i]+letters[j:j+1])
		}
	}
	parts := []string{"a", "a", "b", "b", "*", "*", "?", "[", "]", "^", "-", `\`, "[a-b]", "[^a]"}
	permitted := 0
	for range 3000 {
		rules := []string{"+get"}
		for range 1 + random.IntN(3) {
			pattern := ""
			for range 1 + random.IntN(3) {
				pattern += parts[random.IntN(len(parts))]
			}
			rules = append(rules, "%R~"+pattern+strings.Repeat("*", random.IntN(2)))
		}
		u := userWith(t, rules...)
		from, to := []byte(keys[random.IntN(len(keys))]), []byte(keys[random.IntN(len(keys))])
		if random.IntN(2) == 0 {
			to = keyAfterPrefix(from)
		}
		if !u.PermitsRange(onlyGet, spec.Access, from, to) {
			continue
		}
		permitted++
		for _, text := range keys {
			key := []byte(text)
			inRange := bytes.Compare(from, key) <= 0 && (to == nil || bytes.Compare(key, to) < 0)
			if inRange && u.Check(onlyGet[0], [][]byte{[]byte("GET"), key}).Reason != Permitted {
				t.Fatalf("%q permit [%q, %q), but not %q", rules, from, to, key)
			}
		}
	}
	if permitted < 300 {
		t.Errorf("only %d ranges were permitted", permitted)
	}
}
