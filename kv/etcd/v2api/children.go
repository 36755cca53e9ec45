package v2api

import (
	"bytes"
	"iter"

	"pingd/kv/engine/mvcc"
)

// before is the order of a listing: by path, and a file before a directory of the same path.
func (e entry) before(other entry) bool {
	return e.path < other.path || e.path == other.path && !e.dir && other.dir
}

// children iterates over the entries of a directory that are not hidden, in the order of a listing.
// It merges the entries that the keys imply with the directories that have a marker.
func (t tree) children(dir string) iter.Seq[entry] {
	return func(yield func(entry) bool) {
		prefix := withSlash(dir)
		yieldIfVisible := func(e entry) bool {
			return !addressable(e.path) || e.path[len(prefix)] == '_' || yield(e)
		}
		nextMarked, stop := iter.Pull(t.markedChildren(prefix))
		defer stop()
		marked, more := nextMarked()
		for e := range t.impliedChildren(prefix) {
			replaced := false
			for ; more && !e.before(marked); marked, more = nextMarked() {
				if !yieldIfVisible(marked) {
					return
				}
				replaced = marked.path == e.path
			}
			if !replaced && !yieldIfVisible(e) {
				return
			}
		}
		for more && yieldIfVisible(marked) {
			marked, more = nextMarked()
		}
	}
}

// markedChildren iterates over the directories directly below prefix that have a marker.
func (t tree) markedChildren(prefix string) iter.Seq[entry] {
	return func(yield func(entry) bool) {
		for name, kv := range t.names(MarkerPrefix + prefix) {
			isMarker := len(kv.Key) == len(MarkerPrefix)+len(prefix)+len(name)
			if isMarker && !yield(entry{path: prefix + name, dir: true, kv: kv}) {
				return
			}
		}
	}
}

// impliedChildren iterates over the files directly below prefix and the directories that contain
// keys, in the order of a listing.
//
// The keys are almost in that order. But the directory "a" precedes the file "a-b" in a listing,
// although the key "a/x" follows "a-b", because some bytes are lower than the slash. So at each such
// byte of a name, the iterator looks ahead for a directory whose name ends there.
func (t tree) impliedChildren(prefix string) iter.Seq[entry] {
	return func(yield func(entry) bool) {
		var last entry
		for name, kv := range t.names(prefix) {
			p := prefix + name
			for i := len(prefix) + 1; i < len(p); i++ {
				dir := entry{path: p[:i], dir: true}
				if p[i] > '/' || !last.before(dir) {
					continue
				}
				if first := t.first(below(dir.path)); first != nil {
					dir.impliedAt = first.CreateRevision
					last = dir
					if !yield(dir) {
						return
					}
				}
			}
			e := entry{path: p, kv: kv}
			if len(kv.Key) > len(p) {
				e = entry{path: p, dir: true, impliedAt: kv.CreateRevision}
			}
			if last.before(e) {
				last = e
				if !yield(e) {
					return
				}
			}
		}
	}
}

// names iterates in key order over the names that follow prefix, up to the next slash. It yields a
// file with its key and a directory with the first key in it, and skips the directory's other keys.
func (t tree) names(prefix string) iter.Seq2[string, *mvcc.KeyValue] {
	return func(yield func(string, *mvcc.KeyValue) bool) {
		remaining := mvcc.Prefix([]byte(prefix))
		for more := true; more; {
			more = false
			for kv := range t.Keys(remaining, 0) {
				name, _, isDir := bytes.Cut(kv.Key[len(prefix):], []byte("/"))
				if len(name) > 0 && len(name) < maxPathBytes && !yield(string(name), kv) {
					return
				}
				if isDir {
					remaining.Key = mvcc.Prefix(kv.Key[:len(prefix)+len(name)+1]).End
					more = true
					break
				}
			}
		}
	}
}
