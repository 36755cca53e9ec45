package fileserver

import (
	"path/filepath"
	"strings"
	"testing"
)

// FuzzFileName: whatever the path, the name stays within the directory and is not hidden.
func FuzzFileName(f *testing.F) {
	for _, s := range []string{"/a/../b", "/%2e%2e/x", "//x//", "/.well-known/x", "", "/a%2f..%2f..", "/%00", "/a/.b"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, path string) {
		name, ok := (&Server{}).fileName(path)
		if !ok {
			return
		}
		escapes := name != "" && name != "." && !filepath.IsLocal(name)
		hidden := name != "." && strings.Contains("/"+strings.Replace(name+"/", ".well-known/", "", 1), "/.")
		if escapes || hidden {
			t.Fatalf("%q is %q", path, name)
		}
	})
}

// FuzzRange: a parsed range either lies within the file or is not satisfiable.
func FuzzRange(f *testing.F) {
	for _, s := range []string{"bytes=0-", "bytes=-1", "bytes=5-4", "bytes=0-99999999999999999999", "bytes=1-2,3-4", "bytes=-0", "items=1-2"} {
		f.Add(s, int64(10))
	}
	f.Fuzz(func(t *testing.T, text string, size int64) {
		size = max(size, -size, 0)
		from, to, ok := parseRange(text, size)
		outsideFile := from < size && (from < 0 || to <= from || to > size)
		malformed := from > size && !strings.Contains(text, "-")
		if ok && (outsideFile || malformed) {
			t.Fatalf("%q of %d: %d to %d", text, size, from, to)
		}
	})
}
