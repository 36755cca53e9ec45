package mvcc

import (
	"math/rand/v2"
	"slices"
	"testing"
)

// checkNode checks the sizes and summaries within a subtree, and returns its height.
func checkNode(t *testing.T, n *node[int]) int {
	if size := len(n.items) + len(n.children); size == 0 || len(n.items) > maxLeafItems || len(n.children) > maxChildren {
		t.Fatalf("a node has %d items and %d children", len(n.items), len(n.children))
	}
	height := 0
	for i, c := range n.children {
		below := checkNode(t, c.node)
		if c != c.node.summary() || i > 0 && below != height {
			t.Fatalf("child %d has a wrong summary or height", i)
		}
		height = below
	}
	return height + 1
}

func TestTreeMatchesASlice(t *testing.T) {
	type snapshot struct {
		tree tree[int]
		want []int
	}
	random := rand.New(rand.NewPCG(1, 2))
	var tr tree[int]
	var want []int
	var snapshots []snapshot
	o := new(owner)
	// The tree grows to three or four levels, and then shrinks to nothing.
	for step := 0; step < 20_000 || len(want) > 0; step++ {
		value := random.IntN(1 << 20)
		if step%3 == 0 {
			value = 1<<20 + step // appends
		}
		wantPos, found := slices.BinarySearch(want, value)
		pos, item := tr.search(func(item int) bool { return item >= value })
		if pos != wantPos || pos < len(want) && (item != want[pos] || tr.at(pos) != item) {
			t.Fatalf("search(%d) = %d, %d; want the position %d", value, pos, item, wantPos)
		}
		switch action := random.IntN(10); {
		case action < 2 && pos < len(want):
			tr.replace(o, pos, value)
			want[pos] = value
		case action < 8 && step < 20_000 && !found:
			tr.insert(o, pos, value)
			want = slices.Insert(want, pos, value)
		case len(want) > 0:
			pos = random.IntN(len(want)) * random.IntN(2)
			tr.remove(o, pos)
			want = slices.Delete(want, pos, pos+1)
		}
		if step%500 == 0 {
			snapshots = append(snapshots, snapshot{tr, slices.Clone(want)})
			o = new(owner)
		}
	}
	if tr.root != nil || tr.len != 0 {
		t.Fatal("the emptied tree has a root or a length")
	}
	for i, s := range snapshots {
		if s.tree.root != nil {
			checkNode(t, s.tree.root)
		}
		from := random.IntN(len(s.want) + 1)
		to := from + random.IntN(len(s.want)-from+1)
		if !slices.Equal(slices.Collect(s.tree.all()), s.want) || !slices.Equal(slices.Collect(s.tree.between(from, to)), s.want[from:to]) {
			t.Fatalf("snapshot %d has wrong items", i)
		}
	}
}

func TestTreeShrinksAfterScatteredRemovals(t *testing.T) {
	var tr tree[int]
	o := new(owner)
	for i := range 20_000 {
		tr.insert(o, i, i)
	}
	for i := 20_000 - 1; i >= 0; i-- {
		if i%200 != 0 {
			tr.remove(o, i)
		}
	}
	if height := checkNode(t, tr.root); height > 3 {
		t.Errorf("%d items have the height %d", tr.len, height)
	}
}
