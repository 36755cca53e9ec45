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

// arrows lists, for each directory of this module, the directories that it may import. They are the
// arrows of the dependency graph. An entry covers a directory and all directories below it, except
// the ones that have their own entry.
var arrows = map[string][]string{
	"cmd/pingd":               {"cmd/pingd", "proxy", "kv", "kv/acl", "kv/backup", "kv/engine", "kv/etcd", "kv/replica", "kv/client", "kv/resp", "kv/socket", "kv/spec", "counter", "sentinel", "monitor", "monitor/clusterstatus"},
	"integration":             {"integration", "kv", "kv/client", "monitor"},
	"proxy":                   {"proxy"},
	"proxy/http1":             {},
	"counter":                 {"proxy/http1"},
	"sentinel":                {"kv/resp", "kv/socket"},
	"monitor":                 {"monitor"},
	"monitor/clusterstatus":   {"counter", "kv", "kv/client", "kv/replica", "monitor", "proxy"},
	"kv":                      {"kv/acl", "kv/client", "kv/engine", "kv/etcd", "kv/replica", "kv/resp", "kv/server"},
	"kv/backoff":              {},
	"kv/acl":                  {"kv/resp", "kv/spec"},
	"kv/backup":               {"kv/engine", "kv/rdb", "kv/spec"},
	"kv/blocking":             {"kv/engine", "kv/replica", "kv/resp", "kv/spec"},
	"kv/client":               {"kv/client", "kv/resp", "kv/socket", "kv/spec"},
	"kv/engine":               {"kv/acl", "kv/engine", "kv/lua", "kv/rdb", "kv/resp", "kv/spec"},
	"kv/etcd":                 {"kv/acl", "kv/backup", "kv/engine", "kv/etcd", "kv/replica", "kv/resp", "kv/spec"},
	"kv/etcd/store/storetest": {"integration", "kv/engine", "kv/etcd", "kv/replica"},
	"kv/lua":                  {"kv/resp"},
	"kv/migrate":              {"kv/backup", "kv/engine", "kv/replica", "kv/resp", "kv/spec"},
	"kv/rdb":                  {},
	"kv/replica":              {"kv/engine", "kv/replica", "kv/socket", "kv/spec"},
	"kv/resp":                 {"kv/resp", "kv/socket"},
	"kv/server":               {"kv/acl", "kv/backup", "kv/blocking", "kv/engine", "kv/migrate", "kv/replica", "kv/resp", "kv/server", "kv/socket", "kv/spec"},
	"kv/socket":               {},
	"kv/spec":                 {},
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
	"github.com/redis/go-redis":  {}, // only for tests, because it would add 8 MB to the binary
	"github.com/tidwall/redcon":  {"kv/resp"},
	"go.etcd.io/etcd/api":        {"kv/etcd", "integration"},
	"go.etcd.io/etcd/client":     {"integration"},                      // it would add its logging library to the binary
	"go.etcd.io/etcd/server":     {"kv/etcd/gateway", "kv/etcd/v3api"}, // only the generated messages of locks and elections
	"google.golang.org/grpc":     {"kv/etcd", "integration"},
	"math/rand":                  {"proxy", "kv/backoff", "kv/replica", "kv/client", "kv/etcd/watch", "kv/server", "counter", "monitor", "sentinel", "cmd/pingd", "integration"},
}

// vagueNames are package names that do not say what a package does.
var vagueNames = []string{"util", "utils", "common", "helper", "helpers", "types", "misc"}

// listedPackage is a package as "go list -json" describes it.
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

// arrowsKey returns the key of the entry in arrows that covers folder, or "" if there is none.
func arrowsKey(folder string) string {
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

// Packages import only what the tables above allow. Any other import would tie two parts of the
// program together, so that neither could be changed or understood alone.
func TestArrowsBetweenPackages(t *testing.T) {
	t.Parallel()
	for _, p := range listPackages(t) {
		from, ok := strings.CutPrefix(p.ImportPath, "pingd/")
		key := arrowsKey(from)
		if !ok || key == "" {
			t.Errorf("package %s is not in the table of arrows", p.ImportPath)
			continue
		}
		for _, imported := range p.Imports {
			to, ours := strings.CutPrefix(imported, "pingd/")
			if ours && !isImportAllowed(key, to) && !slices.Contains(sharedLeaves, to) {
				t.Errorf("%s may not import %s: there is no arrow from %s", from, to, key)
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

// isImportAllowed reports whether the packages that the entry key covers may import the directory
// to. The entry that covers to must itself be listed, so that an arrow to "kv" does not allow
// "kv/replica".
func isImportAllowed(key, to string) bool {
	return slices.ContainsFunc(arrows[key], func(a string) bool {
		return arrowsKey(to) == a || (key == a && isBelow(to, a))
	})
}

// testsContain reports whether a test file of the package contains the text code.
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

// Property tests must fix their seed. A test that draws different cases in each run may fail for a
// change that broke nothing.
func TestRandomCasesAreFixed(t *testing.T) {
	t.Parallel()
	for _, p := range listPackages(t) {
		if slices.Contains(slices.Concat(p.TestImports, p.XTestImports), "pgregory.net/rapid") &&
			!testsContain(t, p, `flag.Set("rapid.seed"`) {
			t.Errorf("the tests of %s do not set rapid.seed", p.ImportPath)
		}
	}
}
