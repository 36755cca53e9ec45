//go:build deep

package importer

import (
	"testing"
)

// These fuzz targets use unexported names. Without the build tag, that would compile this large package a
// second time for its tests, so FuzzFile has their seeds too.

// Whatever stands in a file, its readers end, and with no more entries than it has characters.
func FuzzReadTOML(f *testing.F) {
	f.Add("[a.\"b.c\"]\nd = [ 1, 'e', { f = \"\"\"\ng\"\"\" } ] # h\n[[i.j]]\nk.l = true\n")
	f.Add("[[a]]\n[a.b]\n[[a]]\n = \n[[]]\n[\n")
	f.Add("[[a.\"\"]]\n") // a list whose name is that of an item
	f.Fuzz(func(t *testing.T, text string) {
		n := 0
		readTOML("", text).each(func(*string) { n++ })
		if n > 2*(maxDepth+1)*(len(text)+2) {
			t.Errorf("%d entries", n/2)
		}
	})
}

func FuzzRule(f *testing.F) {
	f.Add("Host(`a`) && (PathPrefix(`/b`) || !Method(\"GET\", 'PUT')) || HostRegexp(`{c:[a-z]+}.d`)")
	f.Fuzz(func(_ *testing.T, text string) {
		if c := parseRule(text); c != nil {
			c.requests(false)
		}
	})
}
