package v2api

import (
	"bytes"
	"cmp"
	"iter"
	"path"
	"slices"
	"strings"

	"pingd/kv/engine/mvcc"
)

const root = "/"

// These prefixes, followed by the path of a directory, name its marker and its timer.
const (
	markerPrefix = "pingd:v2:dir:"
	timerPrefix  = "pingd:v2:timer:"
)

// hasTimer is the value of the marker of a directory with a TTL. Other markers are empty.
const hasTimer = "ttl"

func single(key string) mvcc.KeyRange { return mvcc.KeyRange{Key: []byte(key)} }

// below returns the range of the keys inside a directory. dir may begin with markerPrefix or
// timerPrefix.
func below(dir string) mvcc.KeyRange { return mvcc.Prefix([]byte(withSlash(dir))) }

func withSlash(dir string) string { return strings.TrimSuffix(dir, "/") + "/" }

// parents iterates over the directories above a path from the top down, without the root.
func parents(p string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for i := 1; i < len(p); i++ {
			if p[i] == '/' && !yield(p[:i]) {
				return
			}
		}
	}
}

// addressable reports whether a key is a path that a request can name.
func addressable(key string) bool {
	return len(key) > 1 && len(key) <= maxPathBytes && key[0] == '/' &&
		path.Clean(key) == key && strings.Count(key, "/") <= maxDepth
}

// entry is a file or a directory.
type entry struct {
	path string
	dir  bool
	// kv is the key of a file or the marker of a directory. It is nil for a directory without a marker.
	kv *mvcc.KeyValue
	// impliedAt stands in for the indexes of a directory without a marker.
	impliedAt int64
}

// tree presents a view as files and directories.
type tree struct{ *mvcc.View }

func (t tree) file(p string) (entry, bool) {
	kv := t.Get([]byte(p))
	return entry{path: p, kv: kv}, kv != nil && p != root
}

func (t tree) directory(p string) (entry, bool) {
	e := entry{path: p, dir: true}
	if p == root {
		return e, true
	}
	e.kv = t.Get([]byte(markerPrefix + p))
	if e.kv != nil {
		return e, true
	}
	if first := t.first(below(p)); first != nil {
		e.impliedAt = first.CreateRevision
		return e, true
	}
	return e, false
}

// find returns the entry at a path. A client of version 3 can make a path both a file and a
// directory; find then returns the file.
func (t tree) find(p string) (entry, bool) {
	if e, ok := t.file(p); ok {
		return e, true
	}
	return t.directory(p)
}

// notFound returns the error for a path that does not exist. It names the first element of the path
// that is missing or is a file.
func (t tree) notFound(p string) error {
	for parent := range parents(p) {
		e, ok := t.find(parent)
		if !ok {
			return newError(keyNotFound, parent, t.Revision())
		}
		if !e.dir {
			return newError(notADirectory, parent, t.Revision())
		}
	}
	return newError(keyNotFound, p, t.Revision())
}

func (t tree) first(r mvcc.KeyRange) *mvcc.KeyValue {
	for kv := range t.Keys(r, 0) {
		return kv
	}
	return nil
}

// children returns the entries of a directory that are not hidden, sorted by path.
func (t tree) children(dir string) []entry {
	var entries []entry
	for name, kv := range t.names(dir) {
		e := entry{path: withSlash(dir) + name, kv: kv}
		if len(kv.Key) > len(e.path) {
			e = entry{path: e.path, dir: true, impliedAt: kv.CreateRevision}
			if t.Get([]byte(markerPrefix+e.path)) != nil {
				continue // the next loop adds it
			}
		}
		entries = append(entries, e)
	}
	for name, kv := range t.names(markerPrefix + dir) {
		p := withSlash(dir) + name
		if len(kv.Key) == len(markerPrefix)+len(p) {
			entries = append(entries, entry{path: p, dir: true, kv: kv})
		}
	}
	entries = slices.DeleteFunc(entries, func(e entry) bool { return !addressable(e.path) })
	slices.SortStableFunc(entries, func(a, b entry) int { return cmp.Compare(a.path, b.path) })
	return entries
}

// names iterates over the names in a directory that are not hidden. It yields a file with its key
// and a subdirectory with the first key in it, and skips the other keys of the subdirectory.
func (t tree) names(dir string) iter.Seq2[string, *mvcc.KeyValue] {
	return func(yield func(string, *mvcc.KeyValue) bool) {
		remaining := below(dir)
		prefixLength := len(remaining.Key)
		for more := true; more; {
			more = false
			for kv := range t.Keys(remaining, 0) {
				name, _, isDir := bytes.Cut(kv.Key[prefixLength:], []byte("/"))
				visible := len(name) > 0 && len(name) < maxPathBytes && name[0] != '_'
				if visible && !yield(string(name), kv) {
					return
				}
				if isDir {
					remaining.Key = mvcc.Prefix(kv.Key[:prefixLength+len(name)+1]).End
					more = true
					break
				}
			}
		}
	}
}

// bridged reports whether a directory is, or leads to, a prefix that is shared with the registry.
func (t tree) bridged(dir string) bool {
	return slices.ContainsFunc(t.Settings().Bridged, func(prefix string) bool {
		return strings.HasPrefix(prefix, withSlash(dir))
	})
}
