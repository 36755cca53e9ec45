package integration

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
)

// arrows lists the imports between packages of this module that are permitted. A folder
// stands for itself and all folders below it, except those with a line of their own.
var arrows = map[string][]string{
	"cmd/pingd":             {"cmd/pingd", "proxy", "kv", "kv/acl", "kv/backup", "kv/engine", "kv/replica", "kv/client", "kv/resp", "kv/socket", "counter", "sentinel", "monitor", "monitor/clusterstatus"},
	"integration":           {"integration", "kv", "kv/client", "monitor"},
	"proxy":                 {"proxy"},
	"proxy/http1":           {},
	"counter":               {"proxy/http1"},
	"sentinel":              {"kv/resp", "kv/socket"},
	"monitor":               {"monitor"},
	"monitor/clusterstatus": {"counter", "kv", "kv/client", "kv/replica", "monitor", "proxy"},
	"kv":                    {"kv/client", "kv/engine", "kv/replica", "kv/resp", "kv/server"},
	"kv/backoff":            {},
	"kv/acl":                {"kv/resp", "kv/spec"},
	"kv/backup":             {"kv/engine", "kv/rdb", "kv/spec"},
	"kv/blocking":           {"kv/engine", "kv/replica", "kv/resp", "kv/spec"},
	"kv/client":             {"kv/client", "kv/resp", "kv/socket", "kv/spec"},
	"kv/engine":             {"kv/acl", "kv/engine", "kv/lua", "kv/rdb", "kv/resp", "kv/spec"},
	"kv/lua":                {"kv/resp"},
	"kv/migrate":            {"kv/backup", "kv/engine", "kv/replica", "kv/resp", "kv/spec"},
	"kv/rdb":                {},
	"kv/replica":            {"kv/engine", "kv/replica", "kv/socket", "kv/spec"},
	"kv/resp":               {"kv/resp", "kv/socket"},
	"kv/server":             {"kv/acl", "kv/backup", "kv/blocking", "kv/engine", "kv/migrate", "kv/replica", "kv/resp", "kv/server", "kv/socket", "kv/spec"},
	"kv/socket":             {},
	"kv/spec":               {},
}

// sharedLeaves are small packages that every other package may import.
var sharedLeaves = []string{"kv/backoff", "kv/socket"}

// libraryUsers lists the packages that may import a library.
var libraryUsers = map[string][]string{
	"github.com/hashicorp/raft":  {"kv/replica"},
	"go.etcd.io/bbolt":           {"kv/replica", "monitor/history"},
	"github.com/shirou/gopsutil": {"monitor"},
	"github.com/alecthomas/kong": {"cmd/pingd", "integration"},
	"github.com/gomodule/redigo": {"kv/client"},
	"github.com/redis/go-redis":  {}, // tests only: its size in the binary is 8 MB
	"github.com/tidwall/redcon":  {"kv/resp"},
	"math/rand":                  {"proxy", "kv/backoff", "kv/replica", "kv/client", "kv/server", "counter", "monitor", "sentinel", "cmd/pingd", "integration"},
}

// vagueNames are package names that do not say what a package does.
var vagueNames = []string{"util", "utils", "common", "helper", "helpers", "types", "misc"}

type listedPackage struct {
	Dir, ImportPath, Name              string
	Imports, TestImports, XTestImports []string
}

// listOnce returns all packages of this module.
var listOnce = sync.OnceValues(func() (all []listedPackage, err error) {
	cmd := exec.Command("go", "list", "-json=Dir,ImportPath,Name,Imports,TestImports,XTestImports", "./...")
	cmd.Dir = ".."
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("go list: %w", err)
	}
	for dec := json.NewDecoder(bytes.NewReader(out)); ; {
		var p listedPackage
		if err := dec.Decode(&p); errors.Is(err, io.EOF) {
			return all, nil
		} else if err != nil {
			return nil, err
		}
		all = append(all, p)
	}
})

func listPackages(t *testing.T) []listedPackage {
	t.Helper()
	all, err := listOnce()
	if err != nil || len(all) < 40 {
		t.Fatalf("%d packages found, %v", len(all), err)
	}
	return all
}

// arrowsOf returns the longest key of arrows that folder lies in, "" if there is none.
func arrowsOf(folder string) string {
	for ; folder != "."; folder = path.Dir(folder) {
		if _, ok := arrows[folder]; ok {
			return folder
		}
	}
	return ""
}

// isBelow reports whether folder is one of parents, or lies below one.
func isBelow(folder string, parents ...string) bool {
	return slices.ContainsFunc(parents, func(p string) bool { return folder == p || strings.HasPrefix(folder, p+"/") })
}

// An import that is not an arrow ties two parts of the program together, so that neither can
// be changed or understood alone.
func TestArrowsBetweenPackages(t *testing.T) {
	t.Parallel()
	for _, p := range listPackages(t) {
		from, ok := strings.CutPrefix(p.ImportPath, "pingd/")
		at := arrowsOf(from)
		if !ok || at == "" {
			t.Errorf("package %s is not in the table of arrows", p.ImportPath)
			continue
		}
		for _, imported := range p.Imports {
			to, ours := strings.CutPrefix(imported, "pingd/")
			if ours && !permitted(at, to) && !slices.Contains(sharedLeaves, to) {
				t.Errorf("%s may not import %s: there is no arrow from %s", from, to, at)
			}
			if isBelow(from, "cmd/pingd/node") && isBelow(to, "cmd/pingd/cli") {
				t.Errorf("%s may not import %s: the daemon does not depend on the command line", from, to)
			}
			for library, users := range libraryUsers {
				if isBelow(imported, library) && !isBelow(from, users...) {
					t.Errorf("%s may not import %s: only %v may", from, imported, users)
				}
			}
		}
		if slices.Contains(vagueNames, p.Name) {
			t.Errorf("the name of package %s does not say what it does", from)
		}
	}
}

// permitted reports whether the packages of line at may import folder to. The line that to
// belongs to must be listed, so that an arrow to "kv" does not permit "kv/replica".
func permitted(at, to string) bool {
	return slices.ContainsFunc(arrows[at], func(a string) bool {
		return arrowsOf(to) == a || at == a && isBelow(to, a)
	})
}

func testsContain(t *testing.T, p listedPackage, code string) bool {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(p.Dir, "*_test.go"))
	if err != nil {
		t.Fatal(err)
	}
	return slices.ContainsFunc(files, func(file string) bool {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		return bytes.Contains(text, []byte(code))
	})
}

// A test that draws other cases in each run may fail for a change that broke nothing.
func TestRandomCasesAreFixed(t *testing.T) {
	t.Parallel()
	for _, p := range listPackages(t) {
		if slices.Contains(slices.Concat(p.TestImports, p.XTestImports), "pgregory.net/rapid") &&
			!testsContain(t, p, `flag.Set("rapid.seed"`) {
			t.Errorf("the tests of %s do not set rapid.seed", p.ImportPath)
		}
	}
}
