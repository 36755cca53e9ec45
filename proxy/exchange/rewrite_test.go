package exchange

import (
	"testing"

	"pingd/proxy/http1"
)

// FuzzRewrite: rewriting a valid target yields a valid target. text is a rule of the form
// REGEXP:/NEW.
func FuzzRewrite(f *testing.F) {
	f.Add("^/old/(.*)$:/new/$1", "/old/a?b")
	f.Add("^/(a)?(.*):/x?y=${2}0&z=$1?", "/b%20c?d")
	f.Fuzz(func(t *testing.T, text, target string) {
		rewrite, err := ParseRewrite(text)
		if err != nil || !http1.IsURI(target) || target[0] != '/' {
			return
		}
		r := Rules{Rewrite: []Rewrite{rewrite}}
		if rewritten := r.Target([]byte(target)); !http1.IsURI(string(rewritten)) || rewritten[0] != '/' {
			t.Fatalf("%q of %q became %q", text, target, rewritten)
		}
	})
}
