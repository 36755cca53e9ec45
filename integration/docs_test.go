package integration

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"pingd/monitor/alert"
)

func readDocument(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("..", name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// readAllDocuments returns the text of the README and of all pages below docs, by name.
func readAllDocuments(t *testing.T) map[string]string {
	t.Helper()
	names := []string{"README.md"}
	for _, pattern := range []string{"../docs/*.md", "../docs/decisions/*.md"} {
		found, err := filepath.Glob(pattern)
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range found {
			names = append(names, strings.TrimPrefix(filepath.ToSlash(name), "../"))
		}
	}
	texts := map[string]string{}
	for _, name := range names {
		texts[name] = readDocument(t, name)
	}
	if len(texts) < 15 {
		t.Fatalf("only %d documents found", len(texts))
	}
	return texts
}

// Links between documents, and to their headings, must not be broken.
func TestLinksInDocuments(t *testing.T) {
	t.Parallel()
	link, heading := regexp.MustCompile(`\]\(([^):# ]*)(?:#([^) ]*))?\)`), regexp.MustCompile(`(?m)^#+ (.*)$`)
	notInAnchor := regexp.MustCompile(`[^a-z0-9 _-]`)
	var found int
	for name, text := range readAllDocuments(t) {
		for _, l := range link.FindAllStringSubmatch(text, -1) {
			found++
			file, anchor := l[1], l[2]
			to := name
			if file != "" {
				to = path.Join(path.Dir(name), file)
			}
			if _, err := os.Stat(filepath.Join("..", filepath.FromSlash(to))); err != nil {
				t.Errorf("%s: link to %s: %v", name, file, err)
				continue
			}
			if anchor == "" {
				continue
			}
			// Derive anchors from headings as GitHub does.
			if !slices.ContainsFunc(heading.FindAllStringSubmatch(readDocument(t, to), -1), func(h []string) bool {
				return strings.ReplaceAll(notInAnchor.ReplaceAllString(strings.ToLower(h[1]), ""), " ", "-") == anchor
			}) {
				t.Errorf("%s: %s has no heading for #%s", name, to, anchor)
			}
		}
	}
	if found < 30 {
		t.Errorf("only %d links found", found)
	}
}

// Every test and every mutant of the simulation that the documentation names exists. The
// documentation cites them as evidence for its guarantees. A mutant is a deliberate bug that the
// simulation of the store must detect.
func TestTestsInDocumentsExist(t *testing.T) {
	t.Parallel()
	exists, declared := map[string]bool{}, regexp.MustCompile(`(?m)^func (Test\w+)\(`)
	err := filepath.WalkDir("..", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, "_test.go") {
			return err
		}
		text, err := os.ReadFile(path)
		for _, f := range declared.FindAllStringSubmatch(string(text), -1) {
			exists[f[1]] = true
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	named, mutant := regexp.MustCompile("`(Test[A-Z]\\w+)`"), regexp.MustCompile(`mutant "([^"]+)"`)
	mutants, found := readDocument(t, "kv/replica/sim/mutants_test.go"), 0
	for name, text := range readAllDocuments(t) {
		for _, n := range named.FindAllStringSubmatch(text, -1) {
			found++
			if !exists[n[1]] {
				t.Errorf("%s: there is no test %s", name, n[1])
			}
		}
		for _, m := range mutant.FindAllStringSubmatch(text, -1) {
			if !strings.Contains(mutants, `{"`+m[1]+`", `) {
				t.Errorf("%s: there is no mutant %q", name, m[1])
			}
		}
	}
	if found < 50 {
		t.Errorf("only %d tests are named", found)
	}
}

// docs/alerts.md explains every built-in alert, and the documentation names no alert that does not
// exist.
func TestEveryAlertIsExplained(t *testing.T) {
	t.Parallel()
	text := readDocument(t, "docs/alerts.md")
	explained, known := map[string]bool{}, map[string]bool{}
	// The first cell of a table row names one or more alerts.
	for line := range strings.Lines(text) {
		if first, _, ok := strings.Cut(strings.TrimPrefix(line, "| "), " | "); ok && strings.HasPrefix(line, "| `") {
			for name := range strings.SplitSeq(first, ", ") {
				explained[strings.Trim(name, "`")] = true
			}
		}
	}
	for _, r := range alert.Defaults() {
		known[r.Name] = true
		if !explained[r.Name] {
			t.Errorf("docs/alerts.md does not explain %s", r.Name)
		}
	}
	for name := range explained {
		if !known[name] {
			t.Errorf("docs/alerts.md explains %s, which is not an alert", name)
		}
	}
	if count := fmt.Sprintf("\nThere are %d built-in rules", len(known)); !strings.Contains(readDocument(t, "docs/monitoring.md"), count) {
		t.Errorf("docs/monitoring.md does not say that%s", count[1:])
	}
	// Words with underscores are names of alerts, except these names from other programs.
	foreign := []string{"rule_files", "vm_stat", "node_cpu_seconds_total"}
	alertName := regexp.MustCompile("`([0-9a-z]+(?:_[0-9a-z]+)+)`")
	for _, name := range []string{"docs/alerts.md", "docs/operations.md", "docs/monitoring.md"} {
		for _, m := range alertName.FindAllStringSubmatch(readDocument(t, name), -1) {
			if !known[m[1]] && !slices.Contains(foreign, m[1]) {
				t.Errorf("%s: %s is not an alert", name, m[1])
			}
		}
	}
}

// The overview of the code is useful only while it has every package, and names no file or
// directory that has moved.
func TestArchitectureMatchesTheTree(t *testing.T) {
	t.Parallel()
	text := readDocument(t, "docs/ARCHITECTURE.md")
	for _, p := range listPackages(t) {
		dir := strings.TrimPrefix(p.ImportPath, "pingd/")
		isDetail := strings.HasPrefix(dir, "integration") || dir == "monitor/host/scan" || dir == "monitor/history/chunk"
		if !isDetail && !strings.Contains(text, "`"+dir+"`") && !strings.Contains(text, "`"+filepath.Base(dir)+"`") {
			t.Errorf("docs/ARCHITECTURE.md does not mention the package %s", dir)
		}
	}
	sourcePath := regexp.MustCompile("`((?:cmd|kv|proxy|monitor|integration)/[a-z0-9_/.]+)`")
	for _, m := range sourcePath.FindAllStringSubmatch(text, -1) {
		if _, err := os.Stat(filepath.Join("..", m[1])); err != nil {
			t.Errorf("docs/ARCHITECTURE.md names %s, which does not exist", m[1])
		}
	}
}
