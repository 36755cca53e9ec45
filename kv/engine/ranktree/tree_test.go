package ranktree

import (
	"flag"
	"slices"
	"strconv"
	"testing"

	"pgregory.net/rapid"

	"pingd/integration/testkit"
)

func init() {
	_ = flag.Set("rapid.seed", "1") // each run draws the same cases, unless the flag is given
	_ = flag.Set("rapid.checks", strconv.Itoa(testkit.Cases(40, 500)))
}

// elementRun is an item of several elements with the same value.
type elementRun struct{ value, count int }

func (r elementRun) Count() int { return r.count }
func (r elementRun) Size() int  { return 10 * r.count }

// items returns the items of a tree in order.
func items(t *Tree[elementRun]) (list []elementRun) {
	t.Ascend(0, func(r elementRun, _ int) bool {
		list = append(list, r)
		return true
	})
	return list
}

// elements expands items into one value for each element.
func elements(list []elementRun) (all []int) {
	for _, r := range list {
		for range r.count {
			all = append(all, r.value)
		}
	}
	return all
}

// count returns the number of elements of the items.
func count(list []elementRun) (n int) {
	for _, r := range list {
		n += r.count
	}
	return n
}

// checkTree compares a tree with the list of its items, and validates its nodes.
func checkTree(t *rapid.T, tree *Tree[elementRun], want []elementRun) {
	if got := items(tree); !slices.Equal(got, want) {
		t.Fatalf("items %v, want %v", got, want)
	}
	all := elements(want)
	if tree.Count() != len(all) || tree.Size() != 10*len(all) {
		t.Fatalf("count %d, size %d of %d elements", tree.Count(), tree.Size(), len(all))
	}
	var back []elementRun
	tree.Descend(len(all)-1, func(r elementRun, _ int) bool {
		back = append(back, r)
		return true
	})
	slices.Reverse(back)
	if !slices.Equal(back, want) {
		t.Fatalf("downwards %v, want %v", back, want)
	}
	for pos := 0; pos < len(all); pos += max(len(all)/50, 1) {
		r, first := tree.Find(pos)
		if r.value != all[pos] || pos < first || pos >= first+r.count {
			t.Fatalf("element %d: %v from %d, want %d", pos, r, first, all[pos])
		}
	}
	if tree.root != nil {
		depths := map[int]bool{}
		checkShape(t, tree.root, 0, depths)
		if len(depths) != 1 {
			t.Fatalf("leaves at depths %v", depths)
		}
	}
}

// checkShape validates the size of each node of a subtree, and records the depths of its leaves.
func checkShape(t *rapid.T, n *node[elementRun], depth int, depths map[int]bool) {
	if len(n.items) > maxNode || len(n.children) > maxNode || len(n.items)+len(n.children) == 0 {
		t.Fatalf("a node of %d items and %d children", len(n.items), len(n.children))
	}
	if n.children == nil {
		depths[depth] = true
	}
	for _, k := range n.children {
		checkShape(t, k.node, depth+1, depths)
	}
}

// TestTreeAgainstModel inserts, replaces, deletes and clones at random. The model of each tree is a
// slice of its items. Clones must be independent of each other.
func TestTreeAgainstModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		trees, models := []*Tree[elementRun]{{}}, [][]elementRun{nil}
		maxInserts := rapid.SampledFrom([]int{3, 300, 6000}).Draw(t, "most")
		for round := range rapid.IntRange(1, 10).Draw(t, "rounds") {
			i := rapid.IntRange(0, len(trees)-1).Draw(t, "which")
			if round > 0 && rapid.Bool().Draw(t, "clone") {
				c := trees[i].Clone()
				trees, models = append(trees, &c), append(models, slices.Clone(models[i]))
			}
			tree, m := trees[i], models[i]
			step, at := rapid.IntRange(1, 100).Draw(t, "step"), rapid.IntRange(0, 1000).Draw(t, "at")
			for j := range rapid.IntRange(0, maxInserts).Draw(t, "inserted") {
				at += step
				k := at % (len(m) + 1)
				r := elementRun{value: round*10_000 + j, count: 1 + j%3}
				tree.Insert(count(m[:k]), r)
				m = slices.Insert(m, k, r)
			}
			for j := range rapid.IntRange(0, min(len(m), 50)).Draw(t, "replaced") {
				at += step
				k := at % len(m)
				r := elementRun{value: -j, count: 1 + j%5}
				tree.Replace(count(m[:k])+m[k].count-1, r)
				m[k] = r
			}
			for range rapid.IntRange(0, 20).Draw(t, "deletions") {
				from := rapid.IntRange(0, len(m)).Draw(t, "from")
				to := min(len(m), from+rapid.SampledFrom([]int{0, 1, 2, 100, 5000}).Draw(t, "n"))
				tree.Delete(count(m[:from]), count(m[:to]))
				m = slices.Delete(m, from, to)
			}
			models[i] = m
		}
		for i := range trees {
			checkTree(t, trees[i], models[i])
		}
	})
}

// Search returns a position in elements, not in items. The items have the values 0, 10, 20 and so
// on, and two elements each.
func TestSearch(t *testing.T) {
	var tree Tree[elementRun]
	for i := range 5000 {
		tree.Insert(2*i, elementRun{value: i * 10, count: 2})
	}
	for value := -5; value < 50_010; value += 7 {
		want := min(max((value+9)/10, 0), 5000) * 2
		if got := tree.Search(func(r elementRun) bool { return r.value >= value }); got != want {
			t.Fatalf("the first item of at least %d is at %d, want %d", value, got, want)
		}
	}
	if got := (&Tree[elementRun]{}).Search(func(elementRun) bool { return true }); got != 0 {
		t.Errorf("in an empty tree at %d", got)
	}
}

func BenchmarkInsertAndDelete(b *testing.B) {
	var tree Tree[elementRun]
	for i := range 1_000_000 {
		tree.Insert(i, elementRun{value: i, count: 1})
	}
	for i := range b.N {
		pos := int(uint32(i*2654435761) % 1_000_000)
		tree.Insert(pos, elementRun{value: i, count: 1})
		tree.Delete(pos, pos+1)
	}
}
