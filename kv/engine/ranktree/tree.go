package ranktree

import (
	"slices"
	"sort"
)

// Item is an entry of a Tree. One item may represent several elements, for example a chunk of a
// list. Positions count elements, not items.
type Item interface {
	Count() int // number of elements, at least 1
	Size() int  // approximate bytes
}

// A node has at most maxNode items or children. A node with fewer than minNode is merged with a
// neighbour if the result fits.
const (
	maxNode = 64
	minNode = maxNode / 4
)

// Tree is a sequence of items. The zero value is an empty tree. Concurrent reads are safe, but a
// write must not run concurrently with any other call.
type Tree[T Item] struct {
	root  *node[T]
	owner *owner // marks the nodes that no clone shares
}

// owner identifies the tree that may modify a node in place. The struct is not empty because
// pointers to empty structs may be equal.
type owner struct{ _ byte }

type node[T Item] struct {
	items    []T        // set in a leaf
	children []child[T] // set in an inner node
	count    int        // elements in the subtree
	size     int        // bytes in the subtree
	owner    *owner
}

// child is a pointer to a child node with a summary of its subtree. The summary lets a search
// choose a child without loading the others.
type child[T Item] struct {
	*node[T]
	count int
	last  T // the last item of the subtree
}

// Count returns the number of elements.
func (t *Tree[T]) Count() int {
	if t.root == nil {
		return 0
	}
	return t.root.count
}

// Size returns the total size of the items.
func (t *Tree[T]) Size() int {
	if t.root == nil {
		return 0
	}
	return t.root.size
}

// Clone returns a tree with the same items in constant time. The items are shared, so callers must
// replace an item instead of modifying it. Clone may run concurrently with reads of t, but not with
// writes.
func (t *Tree[T]) Clone() Tree[T] {
	t.owner = new(owner)
	return Tree[T]{root: t.root, owner: new(owner)}
}

// Find returns the item that holds the element at pos, and the position of its first
// element. pos must be less than Count.
func (t *Tree[T]) Find(pos int) (item T, first int) {
	n := t.root
	for n.children != nil {
		i, before := n.findChild(pos - first)
		n, first = n.children[i].node, first+before
	}
	i, before := n.findItem(pos - first)
	return n.items[i], first + before
}

// Search finds the first item for which after returns true, and returns the position of its first
// element, or Count if there is no such item. As for sort.Search, after must be false for a prefix
// of the items and true for the rest.
func (t *Tree[T]) Search(after func(T) bool) int {
	n := t.root
	if n == nil {
		return 0
	}
	pos := 0
	for n.children != nil {
		i := sort.Search(len(n.children)-1, func(i int) bool { return after(n.children[i].last) })
		for _, k := range n.children[:i] {
			pos += k.count
		}
		n = n.children[i].node
	}
	i := sort.Search(len(n.items), func(i int) bool { return after(n.items[i]) })
	for _, item := range n.items[:i] {
		pos += item.Count()
	}
	return pos
}

// Insert adds an item so that its first element is at pos. pos must be the start of an existing
// item, or Count.
func (t *Tree[T]) Insert(pos int, item T) {
	t.modify(func(root *node[T]) { root.insert(pos, item, t.owner) })
}

// Replace stores item in place of the item that holds the element at pos. The two items may have
// different numbers of elements.
func (t *Tree[T]) Replace(pos int, item T) {
	t.modify(func(root *node[T]) { root.replace(pos, item, t.owner) })
}

// Delete removes the items that hold the elements in [from, to). Each bound must be the start of an
// item, or Count.
func (t *Tree[T]) Delete(from, to int) {
	if from < to {
		t.modify(func(root *node[T]) { root.delete(from, to, t.owner) })
	}
}

// modify calls do with a root that t owns. Afterwards it splits a root that is too large, or
// removes a root that has a single child.
func (t *Tree[T]) modify(do func(*node[T])) {
	if t.owner == nil {
		t.owner = new(owner)
	}
	if t.root == nil {
		t.root = &node[T]{owner: t.owner}
	}
	t.root = t.root.own(t.owner)
	do(t.root)
	if len(t.root.items) > maxNode || len(t.root.children) > maxNode {
		left := t.root
		right := left.split(t.owner)
		t.root = &node[T]{children: []child[T]{left.asChild(), right.asChild()}, owner: t.owner}
		t.root.recount()
	}
	for len(t.root.children) == 1 {
		t.root = t.root.children[0].node
	}
	if t.root.count == 0 {
		t.root = nil
	}
}

// Ascend calls fn with each item and the position of its first element, until fn returns false. It
// starts at the item that holds the element at pos.
func (t *Tree[T]) Ascend(pos int, fn func(item T, first int) bool) {
	if t.root != nil && pos < t.root.count {
		t.root.ascend(pos, 0, fn)
	}
}

// ascend is Ascend for a subtree whose first element is at the position first. It returns false
// once fn has.
func (n *node[T]) ascend(pos, first int, fn func(T, int) bool) bool {
	for _, k := range n.children {
		if pos < first+k.count && !k.ascend(pos, first, fn) {
			return false
		}
		first += k.count
	}
	for _, item := range n.items {
		if pos < first+item.Count() && !fn(item, first) {
			return false
		}
		first += item.Count()
	}
	return true
}

// Descend is like Ascend, but moves towards the beginning of the tree.
func (t *Tree[T]) Descend(pos int, fn func(item T, first int) bool) {
	if t.root != nil && pos >= 0 {
		t.root.descend(pos, t.root.count, fn)
	}
}

// descend is Descend for a subtree that ends before the position end. It returns false once fn has.
func (n *node[T]) descend(pos, end int, fn func(T, int) bool) bool {
	for _, k := range slices.Backward(n.children) {
		end -= k.count
		if end <= pos && !k.descend(pos, end+k.count, fn) {
			return false
		}
	}
	for _, item := range slices.Backward(n.items) {
		end -= item.Count()
		if end <= pos && !fn(item, end) {
			return false
		}
	}
	return true
}
