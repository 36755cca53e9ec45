// Package manual reads code blocks from pingd's documents, so that a test runs the commands that
// users paste rather than a copy of them.
package manual

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"pingd/integration/testkit"
)

// Blocks returns the fenced code blocks of one section, without their fences. The document is a path
// below the root of the module, such as "docs/operations.md". The section begins at the given heading,
// which is written without its # signs, and includes its subsections. The test fails if the section
// is missing or has no code block.
func Blocks(t testkit.TB, document, heading string) []string {
	t.Helper()
	text, err := readDocument(document)
	if err != nil {
		t.Fatalf("read the manual: %v", err)
	}
	blocks := sectionBlocks(text, heading)
	if len(blocks) == 0 {
		t.Fatalf("%s has no code block under the heading %q", document, heading)
	}
	return blocks
}

// Block returns the code block of a section that contains a text. The test fails unless exactly one
// block contains it.
func Block(t testkit.TB, document, heading, containing string) string {
	t.Helper()
	blocks := slices.DeleteFunc(Blocks(t, document, heading), func(block string) bool {
		return !strings.Contains(block, containing)
	})
	if len(blocks) != 1 {
		t.Fatalf("%s, section %q: %d code blocks contain %q, want 1", document, heading, len(blocks), containing)
	}
	return blocks[0]
}

// Replace replaces every occurrence of a text in a block, where the manual leaves a value to the
// reader. The test fails if the block does not contain the text.
func Replace(t testkit.TB, block, text, replacement string) string {
	t.Helper()
	if !strings.Contains(block, text) {
		t.Fatalf("this block of the manual does not contain %q:\n%s", text, block)
	}
	return strings.ReplaceAll(block, text, replacement)
}

// readDocument finds the root of the module above the working directory and reads a file below it.
func readDocument(document string) (string, error) {
	dir, err := os.Getwd()
	if err != nil {
		return "", err
	}
	for ; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			text, err := os.ReadFile(filepath.Join(dir, document))
			return string(text), err
		}
	}
	return "", fmt.Errorf("%s: the working directory is in no Go module", document)
}

// sectionBlocks returns the code blocks under a heading of a Markdown text. A block in a list item
// loses the indentation of its fence.
func sectionBlocks(text, heading string) (blocks []string) {
	var (
		sectionLevel int // the number of # signs of the heading; 0 before the section
		inBlock      bool
		indent       string
		block        strings.Builder
	)
	for line := range strings.Lines(text) {
		unindented := strings.TrimLeft(line, " ")
		isFence := strings.HasPrefix(unindented, "```")
		switch {
		case isFence && !inBlock:
			inBlock = true
			indent = strings.TrimSuffix(line, unindented)
			block.Reset()
		case isFence:
			inBlock = false
			if sectionLevel > 0 {
				blocks = append(blocks, block.String())
			}
		case inBlock:
			block.WriteString(strings.TrimPrefix(line, indent))
		case strings.HasPrefix(line, "#"):
			title := strings.TrimLeft(line, "#")
			level := len(line) - len(title)
			if level <= sectionLevel {
				return blocks
			}
			if sectionLevel == 0 && strings.TrimSpace(title) == heading {
				sectionLevel = level
			}
		}
	}
	return blocks
}
