package admin

import (
	"context"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"pingd/integration/testkit"
)

// sharedKeys is an in-memory Shared.
type sharedKeys struct {
	mu       sync.Mutex
	values   map[string]string
	watchers []func(map[string]string)
}

func (s *sharedKeys) Watch(ctx context.Context, _ string, fn func(map[string]string)) error {
	s.mu.Lock()
	s.watchers = append(s.watchers, fn)
	fn(s.values)
	s.mu.Unlock()
	<-ctx.Done()
	return ctx.Err()
}

func (s *sharedKeys) Set(_ context.Context, key, value string, _ time.Duration) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.values[key] = value
	for _, fn := range s.watchers {
		fn(s.values)
	}
	return nil
}

// A session lasts a day. Logging out on one node ends it on all nodes, and so does logging out
// everywhere.
func TestSessionsEnd(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		shared := &sharedKeys{values: map[string]string{}}
		withSecret := func(c *Config) { c.Secrets, c.Shared = []string{"hush"}, shared }
		here, there := newServer(t, withSecret), newServer(t, withSecret)
		for _, s := range []*Server{here, there} {
			ctx, cancel := context.WithCancel(t.Context())
			done := make(chan struct{})
			go func() { defer close(done); s.auth.sessions.follow(ctx) }()
			t.Cleanup(func() { cancel(); <-done })
		}
		synctest.Wait() // until both watch the shared keys
		logIn := func() *http.Cookie {
			t.Helper()
			w := request(here, http.MethodPost, "/login", func(r *http.Request) { r.Body = io.NopCloser(strings.NewReader("secret=hush")) })
			cookies := w.Result().Cookies()
			if len(cookies) != 1 || time.Until(cookies[0].Expires) > 24*time.Hour {
				t.Fatalf("%d, cookies %v", w.Code, cookies)
			}
			return cookies[0]
		}
		with := func(c *http.Cookie) func(*http.Request) { return func(r *http.Request) { r.AddCookie(c) } }
		logOut := func(c *http.Cookie, body string, change ...func(*http.Request)) int {
			form := func(r *http.Request) {
				r.Body = io.NopCloser(strings.NewReader(body))
				r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
			}
			return request(here, http.MethodPost, "/logout", append(change, with(c), form)...).Code
		}
		check := func(what string, c *http.Cookie, want int) {
			t.Helper()
			for _, s := range []*Server{here, there} {
				if w := request(s, http.MethodGet, "/status", with(c)); w.Code != want {
					t.Errorf("%s: %d, want %d", what, w.Code, want)
				}
			}
		}
		first, second, third := logIn(), logIn(), logIn()
		check("logged in", first, 200)
		if w := request(here, http.MethodGet, "/logout", with(first)); w.Code != 200 || !strings.Contains(w.Body.String(), `action="/logout"`) {
			t.Errorf("the form: %d %s", w.Code, w.Body)
		}
		// A page of another origin cannot log the user out.
		for name, change := range map[string]func(*http.Request){
			"an application at another port": func(r *http.Request) { r.Header.Set("Origin", "http://127.0.0.1:8080") },
			"a site that hides its name":     func(r *http.Request) { r.Header.Set("Origin", "null") },
			"another site over TLS":          func(r *http.Request) { r.Header.Set("Sec-Fetch-Site", "same-site") },
		} {
			if code := logOut(first, "all=yes", change); code != http.StatusForbidden {
				t.Errorf("%s: %d", name, code)
			}
		}
		if code := logOut(first, ""); code != http.StatusSeeOther {
			t.Errorf("log out: %d", code)
		}
		check("logged out", first, 401)
		check("another session", second, 200)
		if code := logOut(second, "all=yes", func(r *http.Request) { r.Header.Set("Origin", "http://"+r.Host) }); code != http.StatusSeeOther {
			t.Errorf("log out everywhere: %d", code)
		}
		check("logged out everywhere", second, 401)
		check("and all others", third, 401)
		check("logged in again", logIn(), 200)
		if code := logOut(third, "all=yes"); code != http.StatusSeeOther || request(here, http.MethodGet, "/logout").Header().Get("Location") != "/login" {
			t.Errorf("without a session: %d", code)
		}
	})
}
