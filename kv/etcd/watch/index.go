package watch

import (
	"bytes"
	"cmp"
	"math/rand/v2"

	"pingd/kv/engine/mvcc"
)

// index finds the watches whose range contains a key.
//
// Watches of the same range form a group. The groups of single keys are in a map. The other groups
// form an interval tree: a treap that is ordered by range, in which each node knows the highest end
// in its subtree, so that a search skips the subtrees that end before the key.
type index struct {
	keys   map[string]*group
	ranges *group
}

// group holds the watches of one range. It is never empty.
type group struct {
	watchers []*watcher

	// The remaining fields are used only in the interval tree.
	start       []byte
	end, maxEnd upperBound
	priority    uint64
	left, right *group
}

// upperBound is the exclusive end of a range. nil is above all keys.
type upperBound []byte

func upperBoundOf(r mvcc.KeyRange) upperBound {
	if len(r.End) == 1 && r.End[0] == 0 {
		return nil
	}
	return r.End
}

func (b upperBound) above(key []byte) bool { return b == nil || bytes.Compare(b, key) > 0 }

func (b upperBound) compare(other upperBound) int {
	if b == nil || other == nil {
		return cmp.Compare(len(other), len(b))
	}
	return bytes.Compare(b, other)
}

// add inserts a watch unless it is in the index already.
func (x *index) add(w *watcher) {
	if w.group != nil {
		return
	}
	g := x.findOrCreateGroup(w)
	w.group = g
	w.position = len(g.watchers)
	g.watchers = append(g.watchers, w)
}

func (x *index) findOrCreateGroup(w *watcher) *group {
	if w.singleKey() {
		g := x.keys[string(w.Range.Key)]
		if g == nil {
			g = &group{}
			x.keys[string(w.Range.Key)] = g
		}
		return g
	}
	start, end := w.Range.Key, upperBoundOf(w.Range)
	for g := x.ranges; g != nil; {
		switch order := g.compare(start, end); {
		case order == 0:
			return g
		case order > 0:
			g = g.left
		default:
			g = g.right
		}
	}
	g := &group{start: start, end: end, maxEnd: end, priority: rand.Uint64()}
	lower, higher := splitTree(x.ranges, g)
	x.ranges = joinTrees(joinTrees(lower, g), higher)
	return g
}

// remove deletes a watch if it is in the index.
func (x *index) remove(w *watcher) {
	g := w.group
	if g == nil {
		return
	}
	w.group = nil
	last := len(g.watchers) - 1
	g.watchers[w.position] = g.watchers[last]
	g.watchers[w.position].position = w.position
	g.watchers[last] = nil
	g.watchers = g.watchers[:last]

	switch {
	case last > 0:
	case w.singleKey():
		delete(x.keys, string(w.Range.Key))
	default:
		x.ranges = removeFromTree(x.ranges, g)
	}
}

func (x *index) empty() bool { return len(x.keys) == 0 && x.ranges == nil }

// appendMatching appends the watches whose range contains key.
func (x *index) appendMatching(dst []*watcher, key []byte) []*watcher {
	if g := x.keys[string(key)]; g != nil {
		dst = append(dst, g.watchers...)
	}
	return x.ranges.appendMatching(dst, key)
}

func (g *group) appendMatching(dst []*watcher, key []byte) []*watcher {
	for ; g != nil && g.maxEnd.above(key); g = g.right {
		dst = g.left.appendMatching(dst, key)
		if bytes.Compare(g.start, key) > 0 {
			break
		}
		if g.end.above(key) {
			dst = append(dst, g.watchers...)
		}
	}
	return dst
}

// all returns all watches in the index.
func (x *index) all() []*watcher {
	var all []*watcher
	for _, g := range x.keys {
		all = append(all, g.watchers...)
	}
	return x.ranges.appendAll(all)
}

func (g *group) appendAll(dst []*watcher) []*watcher {
	for ; g != nil; g = g.right {
		dst = append(g.left.appendAll(dst), g.watchers...)
	}
	return dst
}

// compare orders the range of g relative to another range.
func (g *group) compare(start []byte, end upperBound) int {
	if order := bytes.Compare(g.start, start); order != 0 {
		return order
	}
	return g.end.compare(end)
}

func (g *group) updateMaxEnd() {
	g.maxEnd = g.end
	for _, child := range [...]*group{g.left, g.right} {
		if child != nil && child.maxEnd.compare(g.maxEnd) > 0 {
			g.maxEnd = child.maxEnd
		}
	}
}

// splitTree divides a tree into the groups before and after pivot, which is not in the tree.
func splitTree(root, pivot *group) (lower, higher *group) {
	if root == nil {
		return nil, nil
	}
	if root.compare(pivot.start, pivot.end) < 0 {
		lower = root
		root.right, higher = splitTree(root.right, pivot)
	} else {
		higher = root
		lower, root.left = splitTree(root.left, pivot)
	}
	root.updateMaxEnd()
	return lower, higher
}

// joinTrees combines two trees. All groups of lower come before all groups of higher.
func joinTrees(lower, higher *group) *group {
	switch {
	case lower == nil:
		return higher
	case higher == nil:
		return lower
	case lower.priority > higher.priority:
		lower.right = joinTrees(lower.right, higher)
		lower.updateMaxEnd()
		return lower
	default:
		higher.left = joinTrees(lower, higher.left)
		higher.updateMaxEnd()
		return higher
	}
}

// removeFromTree removes g, which is in the tree, and returns the new root.
func removeFromTree(root, g *group) *group {
	if root == g {
		return joinTrees(g.left, g.right)
	}
	if root.compare(g.start, g.end) > 0 {
		root.left = removeFromTree(root.left, g)
	} else {
		root.right = removeFromTree(root.right, g)
	}
	root.updateMaxEnd()
	return root
}
