//go:build e2e

package integration

import (
	"fmt"
	"go/ast"
	"maps"
	"os/exec"
	"path"
	"slices"
	"strings"
	"testing"
	"time"
)

// TestInPackages runs the end-to-end tests that need the unexported names of a package and
// therefore cannot live in this directory. As a result, "go test -tags e2e ./integration/..." runs
// the complete tier.
func TestInPackages(t *testing.T) {
	patterns := inPackageTests(t)
	if len(patterns) < 10 {
		t.Fatalf("only %d packages with end-to-end tests found", len(patterns))
	}
	for _, dir := range slices.Sorted(maps.Keys(patterns)) {
		t.Run(dir, func(t *testing.T) {
			args := []string{"test", "-count=1", "-tags=e2e", "-run=" + patterns[dir]}
			if deadline, ok := t.Deadline(); ok { // so that the package prints its own stacks if it hangs
				args = append(args, fmt.Sprint("-timeout=", time.Until(deadline).Round(time.Second)*9/10))
			} else {
				args = append(args, "-timeout=0")
			}
			cmd := exec.CommandContext(t.Context(), "go", append(args, "./"+dir)...)
			cmd.Dir = ".."
			if out, err := cmd.CombinedOutput(); err != nil {
				t.Errorf("go test -tags e2e ./%s: %v\n%s", dir, err, out)
			}
		})
	}
}

// inPackageTests returns, by directory, the -run pattern of the tests that the build tag e2e adds
// or changes, for all packages outside of this folder. The first tier is the tests that are built
// without a tag. The tag changes the tests that call testkit.InBothTiers, so a package with such a
// test is run completely.
func inPackageTests(t *testing.T) map[string]string {
	firstTier := map[string]bool{}
	for _, pkg := range parseTests(t) {
		for name := range pkg.files {
			firstTier[name] = true
		}
	}
	patterns := map[string]string{}
	for _, pkg := range parseTests(t, "e2e") {
		var dir string
		var added []string
		runAll := false
		for name, file := range pkg.files {
			dir = path.Dir(name)
			runAll = runAll || callsAny(file, "testkit.InBothTiers")
			if !firstTier[name] {
				added = append(added, testNames(file)...)
			}
		}
		switch {
		case isBelow(dir, "integration"):
		case runAll:
			patterns[dir] = "."
		case len(added) > 0:
			patterns[dir] = "^(" + strings.Join(added, "|") + ")$"
		}
	}
	return patterns
}

// testNames returns the tests and fuzz targets of a file.
func testNames(file *ast.File) (names []string) {
	for _, decl := range file.Decls {
		function, ok := decl.(*ast.FuncDecl)
		if !ok || function.Recv != nil || function.Name.Name == "TestMain" {
			continue
		}
		if name := function.Name.Name; strings.HasPrefix(name, "Test") || strings.HasPrefix(name, "Fuzz") {
			names = append(names, name)
		}
	}
	return names
}
