package proxy

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"golang.org/x/crypto/bcrypt"

	"pingd/integration/testkit"
	"pingd/integration/testkit/simhttp"
)

// writeHtpasswd writes a file in the format of htpasswd -B. Each user's password is the user's
// name.
func writeHtpasswd(t *testing.T, file string, names ...string) {
	t.Helper()
	var text strings.Builder
	for _, name := range names {
		hash, err := bcrypt.GenerateFromPassword([]byte(name), bcrypt.MinCost)
		if err != nil {
			t.Fatal(err)
		}
		text.WriteString(name + ":$2y$" + strings.TrimPrefix(string(hash), "$2a$") + "\n")
	}
	if err := os.WriteFile(file, []byte(text.String()), 0o600); err != nil {
		t.Fatal(err)
	}
}

// TestPasswords: both engines and HTTP/2 require a password, pass the user name to the backend, and
// follow changes to the file.
func TestPasswords(t *testing.T) {
	forEachEngine(t, func(t *testing.T, loops int) {
		file := filepath.Join(t.TempDir(), "users")
		writeHtpasswd(t, file, "jürgen", "anna")
		p, pool := runWithTLS(t, Config{Loops: loops, Source: Static(nil), Routes: []Route{
			parseRoute(t, "/staff answer=200:in auth="+file+" auth-realm=Staff%20only response-header=X-User:{user}"),
			parseRoute(t, "/ answer=200:open response-header=X-User:{user}"),
		}})
		clients := clientsByProtocol(t, p, pool)
		type login struct{ user, password string }
		// expectStatus requests path with each login, in each protocol. It also checks the realm of
		// a 401 response, and the user name that the route copies to X-User.
		expectStatus := func(want int, path string, logins ...login) {
			t.Helper()
			for _, l := range logins {
				for base, client := range clients {
					req, _ := http.NewRequestWithContext(t.Context(), "GET", strings.TrimSuffix(base, "/.")+path, nil)
					if l != (login{}) {
						req.SetBasicAuth(l.user, l.password)
					}
					resp, _ := fetchReq(t, client, req)
					realm, user := "", ""
					if want == 401 {
						realm = `Basic realm="Staff only", charset="UTF-8"`
					} else if path == "/staff" {
						user = l.user
					}
					if resp.StatusCode != want || resp.Header.Get("WWW-Authenticate") != realm || resp.Header.Get("X-User") != user {
						t.Errorf("loops %d, %s %s%s: %d, %v", loops, resp.Proto, path, l, resp.StatusCode, resp.Header)
					}
				}
			}
		}
		expectStatus(200, "/", login{})
		expectStatus(200, "/staff", login{"jürgen", "jürgen"}, login{"anna", "anna"})
		expectStatus(401, "/staff", login{}, login{"anna", "jürgen"}, login{"anna", ""}, login{"", ""}, login{"bob", "bob"}, login{"jürgen", "anna"})
		// The file's size changes too, because its modification time may stay the same.
		writeHtpasswd(t, file, "anna", "bob", "carl")
		testkit.Eventually(t, "the file is read again", func() bool {
			req, _ := http.NewRequestWithContext(t.Context(), "GET", "http://"+p.Addrs()["proxy"]+"/staff", nil)
			req.SetBasicAuth("jürgen", "jürgen")
			resp, _ := fetchReq(t, clients["http://"+p.Addrs()["proxy"]], req)
			return resp.StatusCode == 401
		})
		expectStatus(200, "/staff", login{"bob", "bob"}, login{"anna", "anna"})
	})
}

// TestAuthServer: the auth server sees the client and the target of each request, but not its body.
// Its headers replace the client's own on the way to the backend, and its refusals reach the
// client.
func TestAuthServer(t *testing.T) {
	forEachEngine(t, func(t *testing.T, loops int) {
		var down atomic.Bool
		// The auth server drops the connection if it is "down" or its request is wrong. It admits
		// the cookie session=1, and otherwise responds with 303, or with 401 if the request has
		// X-Strict.
		authServer := simhttp.NewServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			h := r.Header
			validRequest := r.Method == "GET" && r.URL.String() == "/verify?x" && len(body) == 0 && r.Host == "shop.example"
			validHeaders := h.Get("X-Forwarded-Method") == "POST" && h.Get("X-Forwarded-Uri") == "/in/a?b" &&
				h.Get("X-Original-Url") == "http://shop.example/in/a?b" && h.Get("X-Forwarded-For") == "127.0.0.1"
			if down.Load() || !validRequest || !validHeaders {
				panic(http.ErrAbortHandler)
			}
			if c, err := r.Cookie("session"); err != nil || c.Value != "1" {
				w.Header().Set("Location", "https://login.example/")
				w.Header().Set("X-Reason", "none")
				status := http.StatusSeeOther
				if h.Get("X-Strict") != "" {
					status = http.StatusUnauthorized
				}
				w.WriteHeader(status)
				fmt.Fprint(w, "log in")
				return
			}
			w.Header().Set("Set-Cookie", "session=2")
			w.Header().Set("Remote-User", "{host} anna")
		}))
		srv := simhttp.NewServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			fmt.Fprintf(w, "%s %q %q %s", r.URL, r.Header["X-User"], r.Header["Remote-Groups"], body)
		}))
		authOptions := " auth=" + authServer.URL + "/verify?x auth-copy=Remote-User>X-User,Remote-Groups"
		p := runProxy(t, Config{Loops: loops, Source: Static([]Backend{mustParseBackend(t, "a", srv.Listener.Addr().String())}), Routes: []Route{
			parseRoute(t, "/in"+authOptions), parseRoute(t, "/in"+authOptions+" if-header=X-Strict auth-login=/login?next={uri}"),
		}})
		c := plainClient(t)
		c.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
		for _, tc := range []struct {
			cookie, strict string // the request's Cookie and X-Strict; the cookie "down" also breaks the auth server
			status         int
			header, value  string // a header that the response must have
			body           string // checked if not empty
		}{
			{"session=1", "", 200, "Set-Cookie", "session=2", `/in/a?b ["{host} anna"] [] hello`},
			{"session=3", "", 303, "Location", "https://login.example/", "log in"},
			{"session=3", "", 303, "X-Reason", "none", "log in"},
			{"", "yes", 302, "Location", "/login?next=/in/a?b", ""},
			{"down", "", 502, "Location", "", ""},
		} {
			down.Store(tc.cookie == "down")
			req, _ := http.NewRequestWithContext(t.Context(), "POST", "http://"+p.Addrs()["proxy"]+"/in/a?b", strings.NewReader("hello"))
			req.Host = "shop.example"
			req.Header = http.Header{"Cookie": {tc.cookie}, "X-User": {"root"}, "Remote-Groups": {"admins"}, "X-Forwarded-Uri": {"/free"}}
			if tc.strict != "" {
				req.Header.Set("X-Strict", tc.strict)
			}
			resp, body := fetchReq(t, c, req)
			if resp.StatusCode != tc.status || resp.Header.Get(tc.header) != tc.value || (tc.body != "" && body != tc.body) {
				t.Errorf("%+v: %d %v %q", tc, resp.StatusCode, resp.Header, body)
			}
		}
	})
}
