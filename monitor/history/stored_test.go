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
	h := startHistory(t, Config{Dir: unpack(t, "testdata/stored.tar.gz")}, epoch+4205)
	h.expect(h.Fit(Query{epoch + 1, epoch + 4200, 1}), epoch+1, epoch+4200, 0.001)
	h.advance(3 * 3600) // beyond the hour in memory
	h.expect(h.Fit(Query{epoch, epoch + 4200, 10}), epoch+1, epoch+4200, 0.001)
	h.expect(Query{epoch, epoch + 4140, 60}, epoch+1, epoch+4200, 0.001)
	if got := fmt.Sprintf("%s", h.Events()); got != "[first note second note]" {
		t.Errorf("events %s", got)
	}
	if got := string(h.State('a')); got != "kept value" {
		t.Errorf("state %q", got)
	}
}
