package v2api

import (
	"iter"
	"path"
	"slices"
	"strings"

	"pingd/kv/engine/mvcc"
	"pingd/kv/etcd/access"
)

const root = "/"

// These prefixes, followed by the path of a directory, name its marker and its timer.
const (
	MarkerPrefix = access.V2Prefix + "dir:"
	TimerPrefix  = access.V2Prefix + "timer:"
)

// HasTimer is the value of the marker of a directory with a TTL. Other markers are empty.
const HasTimer = "ttl"

func single(key string) mvcc.KeyRange { return mvcc.KeyRange{Key: []byte(key)} }

// below returns the range of the keys inside a directory. dir may begin with MarkerPrefix or
// TimerPrefix.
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
	e.kv = t.Get([]byte(MarkerPrefix + p))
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

// bridged reports whether a directory is, or leads to, a prefix that is shared with the registry.
func (t tree) bridged(dir string) bool {
	return slices.ContainsFunc(t.Settings().Bridged, func(prefix string) bool {
		return strings.HasPrefix(prefix, withSlash(dir))
	})
}
