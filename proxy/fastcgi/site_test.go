package fastcgi

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// createFiles makes files in a new directory.
func createFiles(t *testing.T, names ...string) (dir string) {
	t.Helper()
	dir = t.TempDir()
	for _, name := range names {
		file := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file, []byte("x"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// TestFindScript checks which script serves a path, both if the proxy can see the files (Site.Dir)
// and if it cannot. A result of the form "SCRIPT + REST" has REST as its PATH_INFO.
func TestFindScript(t *testing.T) {
	t.Parallel()
	dir := createFiles(t, "index.php", "admin/index.php", "up/photo.jpg", "v1.2/api.php", "dir.php/real.php", ".git/hook.php", ".well-known/x.php")
	// Each pair is the target and the name of a symbolic link.
	for _, link := range [][2]string{{"/etc/passwd", "out.php"}, {"up/photo.jpg", "photo.php"}, {"admin", "also"}, {createFiles(t, "index.php"), "other"}} {
		if err := os.Symlink(link[0], filepath.Join(dir, link[1])); err != nil {
			t.Fatal(err)
		}
	}
	const none = "none"
	for _, c := range []struct{ path, withDir, withoutDir string }{ // the expected script with Site.Dir, and without
		{"/", "/index.php", "/index.php"},
		{"/index.php", "/index.php", "/index.php"},
		{"/index.php/a%20b/", "/index.php + /a b/", "/index.php + /a b/"},
		{"//admin//index.php", "/admin/index.php", "/admin/index.php"},
		{"/admin/", "/admin/index.php", "/admin/index.php"},
		{"/admin", "/admin/index.php", none},
		{"/page", none, none},
		{"/admin/../index.php", "/index.php", "/index.php"},
		{"/../../etc/index.php", none, "/etc/index.php"}, // below the root
		{"/%2e%2e/index.php", "/index.php", "/index.php"},
		{"/v1.2/api.php", "/v1.2/api.php", "/v1.2/api.php"},
		{"/dir.php/real.php", "/dir.php/real.php", "/dir.php + /real.php"},
		{"/up/photo.jpg", none, none},
		{"/up/photo.jpg/x.php", none, none},
		{"/up/photo.jpg%00.php", none, none},
		{"/up/photo.JPG/x.php/y", none, none},
		{"/out.php", none, "/out.php"},
		{"/photo.php", "/photo.php", "/photo.php"},
		{"/also/index.php", "/also/index.php", "/also/index.php"},
		{"/other/index.php", none, "/other/index.php"},
		{"/.git/hook.php", none, none},
		{"/.well-known/x.php", "/.well-known/x.php", "/.well-known/x.php"},
		{"/index.php5", none, none},
		{"/%zz.php", none, none},
	} {
		for hasDir, want := range map[bool]string{true: c.withDir, false: c.withoutDir} {
			site := Site{Root: "/srv", Index: DefaultIndex}
			if hasDir {
				site.Dir = dir
			}
			got := none
			if found, ok := site.findScript(c.path); ok {
				got = found.name
				if found.info != "" {
					got += " + " + found.info
				}
			}
			if got != want {
				t.Errorf("%s, with Dir %v: got %s, want %s", c.path, hasDir, got, want)
			}
		}
	}
}

// TestFrontController: a path that names no script goes to Site.Front, with the path in its query
// or in PATH_INFO.
func TestFrontController(t *testing.T) {
	t.Parallel()
	s := Site{Dir: createFiles(t, "index.php", "a/index.php"), Index: DefaultIndex, Front: "/index.php?q={path}", Base: "/blog"}
	if got, ok := (&Site{Index: DefaultIndex, Front: "/app.php{path}?x=1"}).findScript("/a%20b/"); !ok || got != (script{name: "/app.php", info: "/a b/", query: "x=1"}) {
		t.Errorf("%+v", got)
	}
	for path, want := range map[string]script{
		"/blog/a/":      {name: "/a/index.php"},
		"/blog":         {name: "/index.php"},
		"/blog/my post": {name: "/index.php", query: "q=%2Fblog%2Fmy+post"},
		"/blogs/a/":     {name: "/index.php", query: "q=%2Fblogs%2Fa%2F"},
	} {
		if got, ok := s.findScript(path); !ok || got != want {
			t.Errorf("%s: %+v, not %+v", path, got, want)
		}
	}
}

// Whatever the path, the script lies below the root.
func FuzzFind(f *testing.F) {
	for _, path := range []string{"/a/../../b.php", "/%2e%2e%2fa.php/x", "//a.php//", "/a%00.php", "/.%2e/.php", "*", ""} {
		f.Add(path)
	}
	f.Fuzz(func(t *testing.T, path string) {
		for _, s := range []Site{{Index: DefaultIndex}, {Index: DefaultIndex, Exact: true}, {Index: DefaultIndex, Front: "/index.php{path}?p={path}"}} {
			found, ok := s.findScript(path)
			if ok && (!strings.HasPrefix(found.name, "/") || strings.Contains(found.name+"/", "/../") || strings.Contains(found.name, "//") || strings.ContainsRune(found.name, 0)) {
				t.Errorf("%q runs %q", path, found.name)
			}
		}
	})
}
