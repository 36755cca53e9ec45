package ranktree

import "slices"

// A node is either a leaf with items, or an inner node with children. One item may hold several
// elements, such as a chunk of a list. A node counts the elements in its subtree, and positions are
// relative to the node's first element. A tree may modify only the nodes that it owns, and copies
// the others first, because a clone shares them.

// asChild returns the entry for n in its parent.
func (n *node[T]) asChild() child[T] {
	k := child[T]{node: n, count: n.count}
	if n.children != nil {
		k.last = n.children[len(n.children)-1].last
	} else {
		k.last = n.items[len(n.items)-1]
	}
	return k
}

// findChild returns the index of the child that holds the element at pos, and the number of
// elements before that child. If pos is n.count, it returns the last child.
func (n *node[T]) findChild(pos int) (i, before int) {
	for i := range n.children {
		if count := n.children[i].count; pos >= before+count && i < len(n.children)-1 {
			before += count
			continue
		}
		return i, before
	}
	return 0, 0
}

// findItem is like findChild for the items of a leaf. If pos is n.count, it returns the number of
// items.
func (n *node[T]) findItem(pos int) (i, before int) {
	if n.count == len(n.items) { // every item is a single element
		return pos, pos
	}
	for i, item := range n.items {
		if pos < before+item.Count() {
			return i, before
		}
		before += item.Count()
	}
	return len(n.items), before
}

// own returns n if it belongs to the given owner. Otherwise it returns a copy of n that belongs to
// that owner.
func (n *node[T]) own(treeOwner *owner) *node[T] {
	if n.owner == treeOwner {
		return n
	}
	c := *n
	c.owner = treeOwner
	if n.children != nil {
		c.children = append(make([]child[T], 0, len(n.children)+1), n.children...)
	} else {
		c.items = append(make([]T, 0, len(n.items)+1), n.items...)
	}
	return &c
}

// recount recomputes n.count and n.size from the items or children.
func (n *node[T]) recount() {
	n.count, n.size = 0, 0
	for i := range n.children {
		n.count += n.children[i].count
		n.size += n.children[i].size
	}
	for _, item := range n.items {
		n.count += item.Count()
		n.size += item.Size()
	}
}

// split moves the second half of n to a new node.
func (n *node[T]) split(treeOwner *owner) *node[T] {
	right := &node[T]{owner: treeOwner}
	if n.children != nil {
		at := len(n.children) / 2
		right.children = append(make([]child[T], 0, maxNode+1), n.children[at:]...)
		clear(n.children[at:])
		n.children = n.children[:at]
	} else {
		at := len(n.items) / 2
		right.items = append(make([]T, 0, maxNode+1), n.items[at:]...)
		clear(n.items[at:])
		n.items = n.items[:at]
	}
	n.recount()
	right.recount()
	return right
}

// insert adds an item at pos within the subtree. n must belong to treeOwner, as must every node
// that is modified.
func (n *node[T]) insert(pos int, item T, treeOwner *owner) {
	if n.children == nil {
		i, _ := n.findItem(pos)
		n.items = slices.Insert(n.items, i, item)
		n.count += item.Count()
		n.size += item.Size()
		return
	}
	n.count += item.Count()
	n.size += item.Size()
	i, before := n.findChild(pos)
	k := n.children[i].own(treeOwner)
	k.insert(pos-before, item, treeOwner)
	if len(k.items) > maxNode || len(k.children) > maxNode {
		n.children = slices.Insert(n.children, i+1, k.split(treeOwner).asChild())
	}
	n.children[i] = k.asChild()
}

// replace stores item in place of the item that holds the element at pos.
func (n *node[T]) replace(pos int, item T, treeOwner *owner) {
	if n.children == nil {
		i, _ := n.findItem(pos)
		n.count += item.Count() - n.items[i].Count()
		n.size += item.Size() - n.items[i].Size()
		n.items[i] = item
		return
	}
	i, before := n.findChild(pos)
	k := n.children[i].own(treeOwner)
	n.count -= k.count
	n.size -= k.size
	k.replace(pos-before, item, treeOwner)
	n.count += k.count
	n.size += k.size
	n.children[i] = k.asChild()
}

// delete removes the items that hold the elements in [from, to). A child that lies completely
// within the range is dropped in one step, so the cost does not depend on the number of items.
func (n *node[T]) delete(from, to int, treeOwner *owner) {
	if n.children == nil {
		i, _ := n.findItem(from)
		j, _ := n.findItem(to)
		n.items = slices.Delete(n.items, i, j)
		n.recount()
		return
	}
	kept := n.children[:0]
	first := 0
	for _, k := range n.children {
		count := k.count
		switch {
		case from <= first && first+count <= to: // the complete child
			first += count
			continue
		case from < first+count && first < to: // a part of the child
			owned := k.own(treeOwner)
			owned.delete(max(from-first, 0), min(to-first, count), treeOwner)
			k = owned.asChild()
		}
		kept = append(kept, k)
		first += count
	}
	clear(n.children[len(kept):])
	n.children = kept
	n.mergeSmallChildren(treeOwner)
	n.recount()
}

// mergeSmallChildren merges each child that is below minNode with a neighbour, where the result
// fits in one node.
func (n *node[T]) mergeSmallChildren(treeOwner *owner) {
	for i := 0; i+1 < len(n.children); {
		a, b := n.children[i].node, n.children[i+1].node
		small := min(len(a.items)+len(a.children), len(b.items)+len(b.children)) < minNode
		if !small || len(a.items)+len(b.items) > maxNode || len(a.children)+len(b.children) > maxNode {
			i++
			continue
		}
		a = a.own(treeOwner)
		a.items = append(a.items, b.items...)
		a.children = append(a.children, b.children...)
		a.recount()
		n.children[i] = a.asChild()
		n.children = slices.Delete(n.children, i+1, i+2)
	}
}
