package mvcc

import (
	"iter"
	"slices"
)

// These are the largest sizes of nodes. They are small because the first change after each
// Store.View copies every node on its path.
const (
	maxLeafItems = 32
	maxChildren  = 16
)

// tree is a copy-on-write B+tree that addresses its items by position. The caller keeps the items
// in order, and finds positions with search. The difference of two positions is the number of items
// between them, which makes counting a range cheap.
//
// The zero value is empty. A copy of the struct is a snapshot, provided that the owner that was used
// so far is never used again.
//
// Package ranktree has a similar tree with wide nodes, which suits values that are rarely cloned.
// Here a snapshot is taken for every log entry.
type tree[T any] struct {
	root *node[T]
	len  int
}

// owner marks the nodes that no snapshot shares, which may be modified in place. The struct is not
// empty because pointers to empty structs may be equal.
type owner struct{ _ byte }

// node is a leaf with items, or an inner node with children. A node in a tree is never empty.
type node[T any] struct {
	items    []T
	children []child[T]
	owner    *owner
}

// child summarizes a subtree, so that a search need not load the subtrees that it passes.
type child[T any] struct {
	node *node[T]
	len  int
	last T
}

// search returns the first item for which reached is true, and its position. If there is no such
// item, it returns the length of the tree and the zero value. As for sort.Search, reached must be
// false for a prefix of the items and true for the rest.
func (t *tree[T]) search(reached func(T) bool) (pos int, item T) {
	n := t.root
	if n == nil {
		return 0, item
	}
	for n.children != nil {
		low, high := 0, len(n.children)-1
		for low < high {
			if mid := (low + high) / 2; reached(n.children[mid].last) {
				high = mid
			} else {
				low = mid + 1
			}
		}
		for i := range low {
			pos += n.children[i].len
		}
		n = n.children[low].node
	}
	low, high := 0, len(n.items)
	for low < high {
		if mid := (low + high) / 2; reached(n.items[mid]) {
			high = mid
		} else {
			low = mid + 1
		}
	}
	if low < len(n.items) {
		item = n.items[low]
	}
	return pos + low, item
}

// at returns the item at pos, which must exist.
func (t *tree[T]) at(pos int) T {
	n := t.root
	for n.children != nil {
		var i int
		i, pos = n.locate(pos)
		n = n.children[i].node
	}
	return n.items[pos]
}

// between iterates over the items at the positions [from, to).
func (t *tree[T]) between(from, to int) iter.Seq[T] {
	return func(yield func(T) bool) {
		if from < to {
			t.root.visit(from, to, yield)
		}
	}
}

func (t *tree[T]) all() iter.Seq[T] { return t.between(0, t.len) }

// insert adds an item before the item at pos, or at the end if pos is the length of the tree.
func (t *tree[T]) insert(o *owner, pos int, item T) {
	if t.root == nil {
		t.root = &node[T]{owner: o}
	}
	t.root = t.root.ownedBy(o)
	if right := t.root.insert(pos, item, pos == t.len); right != nil {
		t.root = &node[T]{children: []child[T]{t.root.summary(), right.summary()}, owner: o}
	}
	t.len++
}

// replace overwrites the item at pos.
func (t *tree[T]) replace(o *owner, pos int, item T) {
	t.root = t.root.ownedBy(o)
	n := t.root
	for n.children != nil {
		var i int
		i, pos = n.locate(pos)
		c := &n.children[i]
		if pos == c.len-1 {
			c.last = item
		}
		c.node = c.node.ownedBy(o)
		n = c.node
	}
	n.items[pos] = item
}

// remove deletes the item at pos.
func (t *tree[T]) remove(o *owner, pos int) {
	t.len--
	if t.len == 0 {
		t.root = nil
		return
	}
	t.root = t.root.ownedBy(o)
	t.root.remove(pos)
	for len(t.root.children) == 1 {
		t.root = t.root.children[0].node
	}
}

// locate returns the index of the child that holds pos, and the position within that child. The
// position after the last item belongs to the last child.
func (n *node[T]) locate(pos int) (index, within int) {
	for index < len(n.children)-1 && pos >= n.children[index].len {
		pos -= n.children[index].len
		index++
	}
	return index, pos
}

// visit calls yield with the items in [from, to), and reports whether yield always returned true.
// The bounds may lie outside the subtree.
func (n *node[T]) visit(from, to int, yield func(T) bool) bool {
	if n.children == nil {
		for _, item := range n.items[max(from, 0):min(to, len(n.items))] {
			if !yield(item) {
				return false
			}
		}
		return true
	}
	for i := 0; i < len(n.children) && to > 0; i++ {
		c := &n.children[i]
		if from < c.len && !c.node.visit(from, to, yield) {
			return false
		}
		from -= c.len
		to -= c.len
	}
	return true
}

// ownedBy returns n if it belongs to o, and otherwise a copy that does.
func (n *node[T]) ownedBy(o *owner) *node[T] {
	if n.owner == o {
		return n
	}
	return &node[T]{items: slices.Clone(n.items), children: slices.Clone(n.children), owner: o}
}

func (n *node[T]) last() T {
	if n.children == nil {
		return n.items[len(n.items)-1]
	}
	return n.children[len(n.children)-1].last
}

func (n *node[T]) summary() child[T] {
	c := child[T]{node: n, len: len(n.items), last: n.last()}
	for i := range n.children {
		c.len += n.children[i].len
	}
	return c
}

// insert adds an item to the subtree of n, which the caller owns. If n overflows, insert returns
// a new right sibling. appending says that the item becomes the last of the complete tree.
func (n *node[T]) insert(pos int, item T, appending bool) (sibling *node[T]) {
	if n.children == nil {
		var moved []T
		if n.items, moved = insertOrSplit(n.items, pos, item, maxLeafItems, appending); moved != nil {
			return &node[T]{items: moved, owner: n.owner}
		}
		return nil
	}
	i, pos := n.locate(pos)
	c := &n.children[i]
	c.node = c.node.ownedBy(n.owner)
	right := c.node.insert(pos, item, appending)
	if right == nil {
		c.len++
		c.last = c.node.last()
		return nil
	}
	*c = c.node.summary()
	var moved []child[T]
	if n.children, moved = insertOrSplit(n.children, i+1, right.summary(), maxChildren, appending); moved != nil {
		return &node[T]{children: moved, owner: n.owner}
	}
	return nil
}

// insertOrSplit inserts e at index i. If list already has limit elements, it returns the result in
// two parts. When appending, the first part stays full, so that a tree that is built in order wastes
// no memory.
func insertOrSplit[E any](list []E, i int, e E, limit int, appending bool) (left, right []E) {
	if len(list) < limit {
		if len(list) == cap(list) {
			list = append(make([]E, 0, min(len(list)+limit/4, limit)), list...)
		}
		return slices.Insert(list, i, e), nil
	}
	if appending {
		return list, []E{e}
	}
	half := limit / 2
	left = append(make([]E, 0, half+1), list[:half]...)
	right = append(make([]E, 0, half+1), list[half:]...)
	if i <= half {
		return slices.Insert(left, i, e), right
	}
	return left, slices.Insert(right, i-half, e)
}

// remove deletes an item from the subtree of n, which the caller owns. The subtree must have
// another item.
func (n *node[T]) remove(pos int) {
	if n.children == nil {
		n.items = slices.Delete(n.items, pos, pos+1)
		return
	}
	i, pos := n.locate(pos)
	c := &n.children[i]
	if c.len == 1 {
		n.children = slices.Delete(n.children, i, i+1)
		return
	}
	c.node = c.node.ownedBy(n.owner)
	c.node.remove(pos)
	c.len--
	c.last = c.node.last()
	if len(c.node.items) <= maxLeafItems/4 && len(c.node.children) <= maxChildren/4 && !n.merge(i-1) {
		n.merge(i)
	}
}

// merge joins the children i and i+1 if both exist and fit in one node.
func (n *node[T]) merge(i int) bool {
	if i < 0 || i+1 >= len(n.children) {
		return false
	}
	a, b := n.children[i].node, n.children[i+1].node
	if len(a.items)+len(b.items) > maxLeafItems || len(a.children)+len(b.children) > maxChildren {
		return false
	}
	joined := &node[T]{items: slices.Concat(a.items, b.items), children: slices.Concat(a.children, b.children), owner: n.owner}
	n.children[i] = joined.summary()
	n.children = slices.Delete(n.children, i+1, i+2)
	return true
}
