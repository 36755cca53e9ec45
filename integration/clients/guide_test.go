//go:build e2e

package clients

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"pingd/integration/testkit"
	"pingd/integration/testkit/procs"
)

// collapseSpaces replaces each run of white space with one space.
func collapseSpaces(text string) string { return strings.Join(strings.Fields(text), " ") }

// Examples in docs/clients.md work, because they are parts of programs that the tests run.
func TestGuideShowsWhatIsRun(t *testing.T) {
	root, err := procs.ModuleRoot(testkit.Context(t))
	if err != nil {
		t.Fatal(err)
	}
	guide, err := os.ReadFile(filepath.Join(root, "docs", "clients.md"))
	if err != nil {
		t.Fatal(err)
	}
	programs := map[string]string{} // the concatenated sources of each language
	err = filepath.WalkDir(filepath.Join(root, "integration", "clients"), func(path string, d fs.DirEntry, err error) error {
		language := map[string]string{".go": "go", ".py": "python", ".mjs": "js"}[filepath.Ext(path)]
		if err != nil || language == "" || strings.HasSuffix(path, "_test.go") {
			return err
		}
		b, err := os.ReadFile(path)
		programs[language] += collapseSpaces(string(b)) + "\n"
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	blocks := regexp.MustCompile("(?s)```(\\w+)\n(.*?)```").FindAllStringSubmatch(string(guide), -1)
	if len(blocks) < 7 {
		t.Errorf("only %d examples: fewer than libraries", len(blocks))
	}
	// Each match holds the language of a code block and its code.
	for _, b := range blocks {
		if !strings.Contains(programs[b[1]], collapseSpaces(b[2])) {
			t.Errorf("not in any program:\n%s", b[2])
		}
	}
}
