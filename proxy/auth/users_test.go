package auth

import (
	"encoding/base64"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/crypto/bcrypt"
)

func bcryptOf(t testing.TB, password string) string {
	t.Helper()
	hash, err := bcrypt.GenerateFromPassword([]byte(password), bcrypt.MinCost)
	if err != nil {
		t.Fatal(err)
	}
	return string(hash)
}

// parseUsers accepts a byte order mark, comments and Windows line endings, and the first line for a
// name wins. The map holds a part of the expected error for each invalid file.
func TestParseUsers(t *testing.T) {
	hash := bcryptOf(t, "x")
	hash2y := strings.Replace(hash, "$2a$", "$2y$", 1)
	list, errs := parseUsers("f", []byte("\ufeff# staff\r\nanna:"+hash2y+"\r\n\r\n  bob:"+hash+":a comment \nanna:"+hash+"\njürgen:"+hash))
	if len(errs) > 0 || len(list) != 3 || string(list["anna"].hash) != hash2y || string(list["bob"].hash) != hash || list["jürgen"] == nil {
		t.Errorf("%v, %v", list, errs)
	}
	for text, want := range map[string]string{
		"anna:$apr1$abc$def":        "f, line 1: the password of anna is not hashed with bcrypt; set it again with: htpasswd -B f anna",
		"\nbob:secret":              "line 2: the password of bob",
		"bob:{SHA}W6ph5Mm5Pz8=":     "not hashed with bcrypt",
		"bob:$2y$05$short":          "not hashed with bcrypt",
		"bob:$2y$31$" + hash[7:]:    "cost over 17",
		"bob":                       "line 1 is not NAME:PASSWORD",
		":" + hash:                  "line 1 is not NAME:PASSWORD",
		"b\x00o\x00b\x00:\x00$\x00": "the password of bob", // UTF-16
		"\xff\xfeb":                 "save it as UTF-8",
	} {
		if _, errs := parseUsers("f", []byte(text)); len(errs) != 1 || !strings.Contains(errs[0].Error(), want) {
			t.Errorf("%q: %v", text, errs)
		}
	}
}

// While a program writes the htpasswd file, the previous users stay valid: a change takes effect
// only when two consecutive reloads see the same file.
func TestHalfWrittenUsers(t *testing.T) {
	file := filepath.Join(t.TempDir(), "users")
	write := func(names ...string) {
		t.Helper()
		text := ""
		for _, name := range names {
			text += name + ":" + bcryptOf(t, name) + "\n"
		}
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("anna")
	u, err := openUserFile(file)
	if err != nil {
		t.Fatal(err)
	}
	reloadAndExpect := func(want ...string) {
		t.Helper()
		u.reload(slog.New(slog.DiscardHandler))
		if got := slices.Sorted(maps.Keys(*u.byName.Load())); !slices.Equal(got, want) {
			t.Errorf("users %q, want %q", got, want)
		}
	}
	write() // the writer truncates the file first
	reloadAndExpect("anna")
	write("bob", "carl")
	reloadAndExpect("anna")
	reloadAndExpect("bob", "carl")
	write() // the last user was deleted
	reloadAndExpect("bob", "carl")
	reloadAndExpect()
}

// FuzzCredentials checks that parsed credentials survive a round trip, and that parseUsers returns
// only valid users.
func FuzzCredentials(f *testing.F) {
	f.Add("Basic YW5uYTp4", "anna:$2y$05$abc")
	f.Fuzz(func(t *testing.T, header, file string) {
		name, password, ok := parseBasicAuth([]byte(header))
		if ok {
			again := "Basic " + base64.StdEncoding.EncodeToString([]byte(string(name)+":"+string(password)))
			if n, p, _ := parseBasicAuth([]byte(again)); string(n) != string(name) || string(p) != string(password) || strings.Contains(string(name), ":") {
				t.Fatalf("%q: %q, %q", header, name, password)
			}
		}
		list, _ := parseUsers("f", []byte(file))
		for name, u := range list {
			if name == "" || strings.ContainsAny(name, ":\r\n") || checkHash(string(u.hash)) != nil {
				t.Fatalf("%q: %q", name, u.hash)
			}
		}
	})
}
