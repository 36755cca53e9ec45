// Package ranktree implements an order-statistic B-tree. Each node counts the elements below it, so
// the tree finds the element at a position, and the position of an element, in logarithmic time.
// Lists, sorted sets and streams are built on it.
//
// Clones are copy-on-write: they share nodes until one of the trees modifies them.
package ranktree
