package v2api

import (
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"pingd/kv/engine/mvcc"
)

func TestChildrenAreSortedByName(t *testing.T) {
	// The suffixes sort a file before a directory, and both before any longer name.
	const fileSuffix, dirSuffix = "\x00file", "\x01dir"
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 3))
		s := mvcc.New()
		want := map[string]bool{}
		for range 25 {
			var name string
			for range 1 + random.IntN(3) {
				name += string("aab-!_"[random.IntN(6)])
			}
			kind := random.IntN(3)
			key := []string{"/d/" + name, "/d/" + name + "/x", MarkerPrefix + "/d/" + name}[kind]
			s.Mirror(0, []mvcc.Op{{Put: &mvcc.Put{Key: []byte(key)}}})
			if !strings.HasPrefix(name, "_") {
				want["/d/"+name+[]string{fileSuffix, dirSuffix, dirSuffix}[kind]] = true
			}
		}
		var got []string
		for e := range (tree{s.View()}).children("/d") {
			if e.dir {
				got = append(got, e.path+dirSuffix)
			} else {
				got = append(got, e.path+fileSuffix)
			}
		}
		if sorted := slices.Sorted(maps.Keys(want)); !slices.Equal(got, sorted) {
			t.Fatalf("seed %d:\n got %q\nwant %q", seed, got, sorted)
		}
	}
}
