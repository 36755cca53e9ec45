package admin

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"testing"

	"pingd/integration/testkit"
	"pingd/monitor/adminclient"
)

// GET /log returns the last maxLines lines of the log, or of the program instance named by ?of=,
// with long lines cut. Only operators can read them: clients that have the secret or, without a
// secret, clients that connect directly from this machine.
func TestLastLines(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		out := new(Output)
		s := newServer(t, func(c *Config) { c.Output = out })
		local := func(r *http.Request) { r.RemoteAddr = "127.0.0.1:5000" }
		get := func(path string) (l adminclient.LastLines) {
			t.Helper()
			w := request(s, http.MethodGet, path, local)
			if err := json.Unmarshal(w.Body.Bytes(), &l); err != nil || w.Code != http.StatusOK {
				t.Fatalf("%s: %d %s", path, w.Code, w.Body)
			}
			return l
		}
		if l := get("/log"); l.Lines == nil || len(l.Lines) != 0 {
			t.Errorf("%+v before the first line", l)
		}
		log := slog.New(slog.NewTextHandler(out, nil))
		for i := range maxLines + 7 {
			log.Info("line", "n", i)
		}
		out.Add("h1-8001", "<b>\x1b[31m"+strings.Repeat("é", maxLineBytes))
		l := get("/log")
		if len(l.Lines) != maxLines || !strings.HasSuffix(l.Lines[0], "n=7") || !strings.HasSuffix(l.Lines[maxLines-1], fmt.Sprint("n=", maxLines+6)) {
			t.Errorf("%d lines, from %q to %q", len(l.Lines), l.Lines[0], l.Lines[len(l.Lines)-1])
		}
		if len(l.Programs) != 1 || l.Programs[0] != "h1-8001" {
			t.Errorf("programs %q", l.Programs)
		}
		if l := get("/log?of=h1-8001"); len(l.Lines) != 1 || !strings.HasPrefix(l.Lines[0], "<b>\x1b[31mé") || !strings.HasSuffix(l.Lines[0], "é…") {
			t.Errorf("%q", l.Lines)
		}
		if w := request(s, http.MethodGet, "/log?of=none", local); w.Code != http.StatusNotFound {
			t.Errorf("%d %s", w.Code, w.Body)
		}
		for name, change := range map[string]func(*http.Request){
			"from another machine":  func(*http.Request) {},
			"through another proxy": func(r *http.Request) { local(r); r.Header.Set("X-Forwarded-For", "192.0.2.7") },
		} {
			if w := request(s, http.MethodGet, "/log", change); w.Code != http.StatusForbidden || !strings.Contains(w.Body.String(), "--secret-file") {
				t.Errorf("%s: %d %s", name, w.Code, w.Body)
			}
		}
		s = newServer(t, func(c *Config) { c.Output, c.Secrets = out, []string{"operator"} })
		if w := request(s, http.MethodGet, "/log"); w.Code != http.StatusUnauthorized {
			t.Errorf("%d without the secret", w.Code)
		}
		if w := request(s, http.MethodGet, "/log", func(r *http.Request) { r.SetBasicAuth("", "operator") }); w.Code != http.StatusOK {
			t.Errorf("%d with the secret", w.Code)
		}
	})
}
