// Package boltfile verifies a bbolt file, so that damage is found before bbolt opens it. bbolt has
// no checksums for its data, falls back to an older state when the newest meta page is damaged, and
// panics or loops on a malformed tree. The package reads the file page by page from an io.ReaderAt.
//
// It detects:
//
//   - damaged or missing meta pages,
//   - pages that are misplaced, used twice, of the wrong kind or out of bounds,
//   - elements that exceed their page, and keys that are out of order,
//   - a freelist that does not match the pages in use.
//
// It does not detect damage within keys and values, which need their own checksums.
package boltfile
