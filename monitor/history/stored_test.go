package history

import (
	"archive/tar"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"testing"
)

// unpack extracts a .tar.gz of plain files into a new directory.
func unpack(t *testing.T, path string) string {
	t.Helper()
	f, err := os.Open(path)
	must(t, err)
	defer f.Close()
	z, err := gzip.NewReader(f)
	must(t, err)
	dir := t.TempDir()
	for in := tar.NewReader(z); ; {
		header, err := in.Next()
		if errors.Is(err, io.EOF) {
			return dir
		}
		must(t, err)
		b, err := io.ReadAll(in)
		must(t, err)
		must(t, os.WriteFile(filepath.Join(dir, filepath.Base(header.Name)), b, 0o640))
	}
}

// TestStoredHistory opens files that an earlier version wrote. They hold 70 minutes from epoch on:
// the first hour is in the archive, and the rest is in the write-ahead log.
func TestStoredHistory(t *testing.T) {
	const first, last = epoch + 1, epoch + 70*60 // the seconds that have values
	const tolerance = 0.001
	h := startHistory(t, Config{Dir: unpack(t, "testdata/stored.tar.gz")}, last+5)

	// expect runs a query and compares its points with the function that generated the stored values.
	h.expect(h.Fit(Query{From: first, To: last, Step: 1}), first, last, tolerance)
	h.advance(3 * 3600) // beyond the hour in memory
	h.expect(h.Fit(Query{From: epoch, To: last, Step: 10}), first, last, tolerance)
	h.expect(Query{From: epoch, To: last - 60, Step: 60}, first, last, tolerance)
	if got := fmt.Sprintf("%s", h.Events()); got != "[first note second note]" {
		t.Errorf("events %s", got)
	}
	if got := string(h.State('a')); got != "kept value" { // saved under the tag 'a'
		t.Errorf("state %q", got)
	}
}
