package integration

import (
	"fmt"
	"go/ast"
	"go/build"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// The tests in this file enforce the rules of the tiers in docs/development.md. The first tier is
// the tests without a build tag. They must be deterministic, so they use only fake time and a
// simulated network. Tests that need real time, sockets or programs have the build tag e2e.

// e2eImports are packages that tests may import only with the build tag e2e.
var e2eImports = []string{
	"os/exec", "github.com/redis/go-redis", "pingd/integration/testkit/procs", "pingd/integration/testkit/thirdparty",
}

// realSockets are functions and variables that open real sockets.
var realSockets = []string{
	"net.Listen", "net.ListenConfig", "net.ListenPacket", "net.ListenTCP", "net.ListenUDP", "net.ListenUnix", "net.ListenUnixgram",
	"net.Dial", "net.DialTCP", "net.DialTimeout", "net.DialUDP", "net.DialUnix", "net.Dialer",
	"tls.Dial", "tls.DialWithDialer", "tls.Dialer", "tls.Listen",
	"httptest.NewServer", "httptest.NewTLSServer", "httptest.NewUnstartedServer",
	"http.Get", "http.Head", "http.Post", "http.PostForm", "http.DefaultClient",
}

// timeFunctions wait for time or measure it.
var timeFunctions = []string{
	"time.Sleep", "time.After", "time.AfterFunc", "time.NewTimer", "time.NewTicker", "time.Tick", "time.Since", "time.Until",
	"context.WithTimeout", "context.WithDeadline", "testkit.Sleep", "testkit.Poll",
}

// fakeTimeFunctions run their argument in fake time.
var fakeTimeFunctions = []string{"testkit.Simulate", "testkit.InBothTiers", "synctest.Test"}

// realProcessFiles are the only files of the first tier that start programs: the smoke test runs pingd,
// and the test of imports runs go list.
var realProcessFiles = []string{"integration/smoke_test.go", "integration/arrows_test.go"}

// testPackage holds the parsed test files of one directory.
type testPackage struct {
	fset  *token.FileSet
	files map[string]*ast.File // by path below the module's root
}

// parseTests parses the test files that are built with the given tags, one testPackage for each directory.
func parseTests(t *testing.T, tags ...string) (packages []testPackage) {
	t.Helper()
	context := build.Default
	context.BuildTags = tags
	byDir := map[string]testPackage{}
	fset := token.NewFileSet()
	err := filepath.WalkDir("..", func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() && path != ".." && (strings.HasPrefix(entry.Name(), ".") || entry.Name() == "testdata" || entry.Name() == "node_modules") {
			return filepath.SkipDir
		}
		if !strings.HasSuffix(path, "_test.go") {
			return nil
		}
		dir := filepath.Dir(path)
		if built, err := context.MatchFile(dir, entry.Name()); !built {
			return err
		}
		if byDir[dir].files == nil {
			byDir[dir] = testPackage{fset, map[string]*ast.File{}}
			packages = append(packages, byDir[dir])
		}
		byDir[dir].files[strings.TrimPrefix(filepath.ToSlash(path), "../")], err = parser.ParseFile(fset, path, nil, parser.SkipObjectResolution)
		return err
	})
	if err != nil || len(packages) < 40 {
		t.Fatalf("%d packages with tests found, %v", len(packages), err)
	}
	return packages
}

// qualifiedName returns "a" for an identifier, "a.b" for a selector on an identifier, and "" for
// any other node.
func qualifiedName(node ast.Node) string {
	switch node := node.(type) {
	case *ast.Ident:
		return node.Name
	case *ast.SelectorExpr:
		if left, ok := node.X.(*ast.Ident); ok {
			return left.Name + "." + node.Sel.Name
		}
	}
	return ""
}

// Tests of the first tier neither import e2eImports nor mention realSockets.
func TestFirstTierUsesNoProgramsOrSockets(t *testing.T) {
	for _, pkg := range parseTests(t) {
		for path, file := range pkg.files {
			if slices.Contains(realProcessFiles, path) {
				continue
			}
			for _, spec := range file.Imports {
				if imported, _ := strconv.Unquote(spec.Path.Value); isBelow(imported, e2eImports...) {
					t.Errorf("%s imports %s without the build tag e2e", path, imported)
				}
			}
			for node := range ast.Preorder(file) {
				if name := qualifiedName(node); slices.Contains(realSockets, name) {
					t.Errorf("%s: %s opens a real socket: use testkit or simhttp, or the build tag e2e", pkg.fset.Position(node.Pos()), name)
				}
			}
		}
	}
}

// Tests of the first tier wait and measure time only in fake time.
func TestFirstTierUsesFakeTime(t *testing.T) {
	for _, pkg := range parseTests(t) {
		for _, use := range pkg.realTimeUses() {
			t.Errorf("%s outside of testkit.Simulate", use)
		}
	}
}

// realTimeUses lists the calls of timeFunctions that tests make outside of fake time, directly or
// through functions in the package's test files. It does not follow method calls.
func (pkg testPackage) realTimeUses() (uses []string) {
	functions := map[string]*ast.FuncDecl{}
	for path, file := range pkg.files {
		for _, decl := range file.Decls {
			if function, ok := decl.(*ast.FuncDecl); ok && function.Recv == nil && !slices.Contains(realProcessFiles, path) {
				functions[function.Name.Name] = function
			}
		}
	}
	// Assume that a function that calls one of fakeTimeFunctions runs its function arguments in
	// fake time.
	wrappers := slices.Clone(fakeTimeFunctions)
	for grew := true; grew; {
		grew = false
		for name, function := range functions {
			if !slices.Contains(wrappers, name) && callsAny(function, wrappers...) {
				wrappers = append(wrappers, name)
				grew = true
			}
		}
	}
	visited := map[string]bool{}
	var visit func(name string)
	visit = func(name string) {
		if visited[name] || functions[name] == nil {
			return
		}
		visited[name] = true
		ast.Inspect(functions[name].Body, func(node ast.Node) bool {
			call, ok := node.(*ast.CallExpr)
			if !ok {
				return true
			}
			callee := qualifiedName(call.Fun)
			if slices.Contains(timeFunctions, callee) {
				uses = append(uses, fmt.Sprintf("%s: %s", pkg.fset.Position(call.Pos()), callee))
			}
			visit(callee)
			return !slices.Contains(wrappers, callee)
		})
	}
	for name := range functions {
		if strings.HasPrefix(name, "Test") || strings.HasPrefix(name, "Fuzz") {
			visit(name)
		}
	}
	return uses
}

// callsAny reports whether one of the named functions is called within root.
func callsAny(root ast.Node, names ...string) bool {
	for node := range ast.Preorder(root) {
		if call, ok := node.(*ast.CallExpr); ok && slices.Contains(names, qualifiedName(call.Fun)) {
			return true
		}
	}
	return false
}

// A skipped test passes without checking anything, so what is tested would depend on the machine. Build
// constraints select tests instead. Only -short, which the race detector's run uses, and fuzz targets may skip.
func TestNoTestSkips(t *testing.T) {
	reported := map[string]bool{}
	for _, pkg := range slices.Concat(parseTests(t), parseTests(t, "e2e")) {
		for _, file := range pkg.files {
			ast.Inspect(file, func(node ast.Node) bool {
				switch node := node.(type) {
				case *ast.FuncDecl:
					return !strings.HasPrefix(node.Name.Name, "Fuzz") && !strings.HasPrefix(node.Name.Name, "Benchmark")
				case *ast.IfStmt:
					return !callsAny(node.Cond, "testing.Short")
				case *ast.SelectorExpr:
					skips := slices.Contains([]string{"Skip", "Skipf", "SkipNow"}, node.Sel.Name) && qualifiedName(node.X) != "resp" // resp.Skip skips a reply
					if at := pkg.fset.Position(node.Pos()).String(); skips && !reported[at] {
						reported[at] = true
						t.Errorf("%s skips a test", at)
					}
				}
				return true
			})
		}
	}
}
