package watch

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"pingd/kv/engine/mvcc"
)

func TestIndexFindsTheSameWatchesAsAScan(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	randomKey := func() []byte { return fmt.Appendf(nil, "%x", random.IntN(400)) }
	x := index{keys: map[string]*group{}}
	var all []*watcher
	for id := range int64(3000) {
		if len(all) > 0 && random.IntN(5) < 2 {
			i := random.IntN(len(all))
			x.remove(all[i])
			all = slices.Delete(all, i, i+1)
		} else {
			r := mvcc.KeyRange{Key: randomKey()}
			r.End = [][]byte{nil, {0}, mvcc.Prefix(r.Key).End, slices.Concat(r.Key, randomKey())}[random.IntN(4)]
			all = append(all, &watcher{id: id, Options: Options{Range: r}})
			x.add(all[len(all)-1])
		}

		k := randomKey()
		got := x.appendMatching(nil, k)
		slices.SortFunc(got, func(a, b *watcher) int { return cmp.Compare(a.id, b.id) })
		want := slices.DeleteFunc(slices.Clone(all), func(w *watcher) bool { return !w.Range.Contains(k) })
		if !slices.Equal(got, want) {
			t.Fatalf("step %d: %d watches match %s, want %d", id, len(got), k, len(want))
		}
	}
	if got := len(x.all()); got != len(all) {
		t.Errorf("the index lists %d watches, want %d", got, len(all))
	}
}
