//go:build e2e

package e2e

import (
	"io/fs"
	"slices"
	"strings"
)

// goSources is a view of a checkout that hides the files that a build does not need.
// TestImagesAreReproducible copies it to build pingd in a second directory.
type goSources struct{ fs.FS }

// ReadDir implements fs.ReadDirFS.
func (s goSources) ReadDir(name string) ([]fs.DirEntry, error) {
	entries, err := fs.ReadDir(s.FS, name)
	return slices.DeleteFunc(entries, func(e fs.DirEntry) bool {
		file := e.Name()
		switch {
		case e.IsDir():
			return slices.Contains([]string{".git", "dist", "pingd-data", "integration", "docs"}, file)
		default:
			return strings.HasSuffix(file, "_test.go") || !e.Type().IsRegular()
		}
	}), err
}
