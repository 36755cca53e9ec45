package acl

import (
	"strings"
	"testing"

	"pingd/kv/spec"
)

// sampleRules are the building blocks of random users; _ stands for a space. Rules for single
// commands name only commands that both Redis and pingd have.
var sampleRules = strings.Fields(`on off nopass resetpass >a >b >c <a <b !x #x
	#ca978112ca1bbdcafac231b39a23dc4da786eff8147c4e72b9807785afee48bb
	!ca978112ca1bbdcafac231b39a23dc4da786eff8147c4e72b9807785afee48bb skip-sanitize-payload sanitize-payload
	~* ~a* ~b %R~a* %W~a* %RW~c? %wr~d %R~* %X~a %Ra %rr~a ~A* allkeys AllKeys resetkeys
	&* &news.* &n &[mn]* allchannels resetchannels
	+@all -@all allcommands nocommands +@read -@read +@write -@write +@string -@hash +@dangerous -@dangerous +@pubsub
	+@transaction +@scripting +@connection +@fast -@slow +@keyspace +@nope
	+get -get +GET +set -set +mget -del +config -config +config|get -config|get +config|nope +config| +client|id -client|list
	+config|get|x +select|0 +SELECT|1 -select|0 +select +debug|object +nope -nope +nope|x + - +@ ~ & x ( ) () (+get (~a
	(+get_~a*) (%R~b_+@all) (+@read_~*_&*) (-@all_+publish_&news.*_+set_~c) (+subscribe_&n) (x) (on) (~a_~*) ("+get"_~b) ("+get"x) ("~b)
	clearselectors clearselectors reset`)

// A user survives a round trip through Encode and through Rules, with the same permissions.
func FuzzUserRules(f *testing.F) {
	for _, rule := range sampleRules {
		f.Add(strings.ReplaceAll(rule, "_", " "), "get a")
	}
	f.Fuzz(func(t *testing.T, rules, call string) {
		u, err := NewUser().With(strings.Split(rules, " "))
		if err != nil {
			return
		}
		again := DecodeUser(u.Encode())
		if again.Encode() != u.Encode() || again.String() != u.String() {
			t.Fatalf("%q is %q after Encode and DecodeUser", u.Encode(), again.Encode())
		}
		if same, err := NewUser().With(u.Rules()); err != nil || same.Encode() != u.Encode() {
			t.Fatalf("%q differs after applying its Rules %q: %v", u.Encode(), u.Rules(), err)
		}
		words := args(strings.Fields(call)...)
		if cmd := spec.Find(words); cmd != nil && cmd.ArityOK(len(words)) && u.Check(cmd, words) != again.Check(cmd, words) {
			t.Fatalf("%q: a different decision for %q after Encode and DecodeUser", rules, call)
		}
	})
}

func args(words ...string) [][]byte {
	list := make([][]byte, len(words))
	for i, w := range words {
		list[i] = []byte(w)
	}
	return list
}
