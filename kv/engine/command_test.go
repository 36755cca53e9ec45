package engine

import (
	"reflect"
	"strings"
	"testing"

	"pingd/kv/spec"
)

// ONCE token ms command is parsed into Command.Once, whose inner command inherits the context of
// the call. Args must stay as the client sent them, and no other command may be taken for ONCE.
func TestOnceIsParsedWithoutChangingArgs(t *testing.T) {
	words := args("once", "token", "1000", "INCR", "k")
	unparsed := Command{DB: 2, Proto: 3, Client: 7, Rights: "=shop", Args: words}
	parsed := unparsed
	parsed.SetArgs(spec.Find(words), words)
	want := &Once{Token: words[1], TTL: words[2], Inner: Command{DB: 2, Proto: 3, Client: 7, Rights: "=shop", Args: words[3:], Spec: spec.Named("incr")}}
	if !reflect.DeepEqual(parsed.Once, want) || !reflect.DeepEqual(unparsed.ResolveOnce(), want) {
		t.Errorf("got %+v and %+v, want %+v", parsed.Once, unparsed.ResolveOnce(), want)
	}
	if !reflect.DeepEqual(parsed.Args, words) {
		t.Errorf("Args, which the log stores, are %q", parsed.Args)
	}
	for _, line := range []string{"", "ONCE token 1000", "ONCEINCR k 1000 token", "UNKNOWN a b c"} {
		words := args(strings.Fields(line)...)
		parsed.SetArgs(spec.Find(words), words)
		if parsed.Once != nil || parsed.WithoutOnce() != &parsed {
			t.Errorf("%q is parsed as ONCE", line)
		}
	}
}
