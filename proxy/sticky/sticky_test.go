package sticky

import (
	"net/http"
	"strings"
	"testing"
)

// A mark, the value of a sticky cookie, is hexadecimal and depends on exactly the key, the service
// and the backend.
func TestMarks(t *testing.T) {
	a := MarkOf([]byte("key"), "app", "one")
	if a != MarkOf([]byte("key"), "app", "one") {
		t.Error("two proxies disagree")
	}
	for _, b := range []Mark{MarkOf([]byte("key"), "app", "two"), MarkOf([]byte("key"), "app2", "one"), MarkOf([]byte("other"), "app", "one"), MarkOf([]byte("key"), "app\x00one", "")} {
		if a == b {
			t.Error("two backends have the same mark")
		}
	}
	if strings.Trim(string(a[:]), "0123456789abcdef") != "" {
		t.Errorf("%q", a)
	}
}

// Find returns the first cookie whose name is exactly "srv".
func TestFind(t *testing.T) {
	for _, c := range []struct{ header, want string }{
		{"srv=abc", "abc"},
		{"a=1; srv=abc; b=2", "abc"},
		{"a=1;srv=abc", "abc"},
		{" srv=abc \t;", "abc"},
		{"srv=one; srv=two", "one"},
		{"srv=", ""},
		{"SRV=abc", ""},
		{"xsrv=abc", ""},
		{"srvx=abc", ""},
		{"srv", ""},
		{`a="srv=no"`, ""},
		{"", ""},
		{";;;", ""},
	} {
		if got := string(Find([]byte(c.header), "srv")); got != c.want {
			t.Errorf("%q: %q, want %q", c.header, got, c.want)
		}
	}
}

// net/http parses the header into the expected cookie.
func TestAppendSetCookie(t *testing.T) {
	m := MarkOf(nil, "s", "a")
	wantSameSite := map[bool]http.SameSite{false: http.SameSiteLaxMode, true: http.SameSiteNoneMode}
	for _, secure := range []bool{false, true} {
		line := string(AppendSetCookie(nil, "srv", &m, secure))
		value, ok := strings.CutPrefix(strings.TrimSuffix(line, "\r\n"), "Set-Cookie: ")
		c, err := http.ParseSetCookie(value)
		if err != nil || !ok {
			t.Fatalf("%q: %v", line, err)
		}
		if c.Name != "srv" || c.Value != string(m[:]) || c.Path != "/" || !c.HttpOnly || c.SameSite != wantSameSite[secure] || c.Secure != secure || !c.Expires.IsZero() || c.MaxAge != 0 {
			t.Errorf("%+v", c)
		}
		if got := Find([]byte(c.Name+"="+c.Value), "srv"); string(got) != string(m[:]) {
			t.Errorf("comes back as %q", got)
		}
	}
}

func TestCheckName(t *testing.T) {
	for _, good := range []string{"srv", "__Host-x", "a.b_c!"} {
		if err := CheckName(good); err != nil {
			t.Error(err)
		}
	}
	for _, bad := range []string{"", "a b", "a;b", "a=b", "ä", "a\r\n", strings.Repeat("x", 65)} {
		if CheckName(bad) == nil {
			t.Errorf("%q is accepted", bad)
		}
	}
}

// Find returns only values that follow the name in the header.
func FuzzFind(f *testing.F) {
	f.Add("a=1; srv=abc", "srv")
	f.Fuzz(func(t *testing.T, header, name string) {
		if CheckName(name) != nil {
			return
		}
		if v := Find([]byte(header), name); v != nil && !strings.Contains(header, name+"="+string(v)) {
			t.Fatalf("%q has no %s=%s", header, name, v)
		}
	})
}
