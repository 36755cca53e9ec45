//go:build e2e

package e2e

import (
	"bytes"
	"encoding/json"
	"errors"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"pingd/integration/testkit"
)

// listedPackage is a package as "go list -json" describes it.
type listedPackage struct {
	ImportPath, Dir string
	GoFiles         []string
	ImportMap       map[string]string
	Module          *struct{ Main bool }
}

// checkedPackages holds the type-checked packages by import path.
type checkedPackages map[string]*types.Package

func (c checkedPackages) Import(path string) (*types.Package, error) {
	if path == "unsafe" {
		return types.Unsafe, nil
	}
	if p := c[path]; p != nil {
		return p, nil
	}
	return nil, errors.New("not among the dependencies: " + path)
}

// pingd compiles on other platforms. This test type-checks every package and its tests for them,
// which is faster than building. The real builds are done by .ci/release.
func TestOtherSystemsCompile(t *testing.T) {
	t.Parallel()
	for _, system := range []string{"darwin/arm64", "linux/arm64"} {
		t.Run(strings.ReplaceAll(system, "/", "-"), func(t *testing.T) {
			goos, goarch, _ := strings.Cut(system, "/")
			list := exec.CommandContext(testkit.Context(t), "go", "list", "-deps", "-test", "-json=ImportPath,Dir,GoFiles,ImportMap,Module", moduleRoot+"/...")
			list.Env = append(os.Environ(), "GOOS="+goos, "GOARCH="+goarch, "CGO_ENABLED=0")
			out, err := list.Output()
			if err != nil {
				t.Fatal(err)
			}
			checked, ownPackages := checkedPackages{}, 0
			// Dependencies come first.
			for packages := json.NewDecoder(bytes.NewReader(out)); ; {
				var p listedPackage
				if err := packages.Decode(&p); errors.Is(err, io.EOF) {
					break
				} else if err != nil {
					t.Fatal(err)
				}
				// A path that ends in ".test" is the generated main package of a test binary.
				if p.ImportPath == "unsafe" || strings.HasSuffix(p.ImportPath, ".test") {
					continue
				}
				ours := p.Module != nil && p.Module.Main
				if ours {
					ownPackages++
				}
				for _, err := range checked.typeCheck(p, goarch, ours) {
					t.Error(err)
				}
			}
			if ownPackages < 40 {
				t.Errorf("only %d packages of this module were found", ownPackages)
			}
		})
	}
}

// typeCheck type-checks one package, with or without the bodies of its functions.
func (c checkedPackages) typeCheck(p listedPackage, goarch string, checkBodies bool) (errs []error) {
	files := token.NewFileSet()
	var trees []*ast.File
	for _, name := range p.GoFiles {
		tree, err := parser.ParseFile(files, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
		if err != nil {
			return []error{err}
		}
		trees = append(trees, tree)
	}
	config := types.Config{
		Importer:         vendorImporter{c, p.ImportMap},
		Sizes:            types.SizesFor("gc", goarch),
		IgnoreFuncBodies: !checkBodies,
		Error:            func(err error) { errs = append(errs, err) },
	}
	c[p.ImportPath], _ = config.Check(p.ImportPath, files, trees, nil) // the returned error is already in errs
	return errs
}

// vendorImporter is the importer for one package. It applies the package's import map, because the
// standard library imports its vendored packages under different paths.
type vendorImporter struct {
	checkedPackages
	paths map[string]string
}

func (m vendorImporter) Import(path string) (*types.Package, error) {
	if actual := m.paths[path]; actual != "" {
		path = actual
	}
	return m.checkedPackages.Import(path)
}
