package router

import (
	"encoding/base64"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/crypto/bcrypt"

	"pingd/proxy/auth"
	"pingd/proxy/ratelimit"
	"pingd/proxy/rawconn"
)

// requestWithPassword returns a request with basic authentication.
func requestWithPassword(client, name, password string) testRequest {
	req := get("Authorization: bAsic " + base64.StdEncoding.EncodeToString([]byte(name+":"+password)))
	req.client, req.now = client, rawconn.Instant(time.Hour)
	return req
}

// TestWrongPasswordsAreLimited: only clients that have failed must wait, and a cached password is
// accepted even from them.
// A client may fail 20 times at once, and then once every 3 seconds.
func TestWrongPasswordsAreLimited(t *testing.T) {
	const allowedFailures = 20
	hash, err := bcrypt.GenerateFromPassword([]byte("right"), bcrypt.MinCost)
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "users")
	if err := os.WriteFile(file, []byte("anna:"+string(hash)), 0o600); err != nil {
		t.Fatal(err)
	}
	s := newService(t, "s", "", "a:1")
	s.Guard = &Guard{Users: file}
	r := newRouter(t, Config{Routes: []Route[*Service]{{To: s}}})
	for i := range allowedFailures {
		if p := planFor(t, r, requestWithPassword("192.0.2.1", []string{"anna", "eve"}[i%2], "wrong")); p.Own != auth.ErrWrongPassword || p.Realm != "Restricted" {
			t.Fatal(i, p.Own)
		}
	}
	// planFor routes a request. In its result, Own is the proxy's own response, and Set is the set
	// of backends if the request is admitted.
	if p := planFor(t, r, requestWithPassword("192.0.2.1", "anna", "right")); p.Own != auth.ErrTooManyFailures || p.RetryAfter != 3 {
		t.Errorf("%v, retry after %d", p.Own, p.RetryAfter)
	}
	if p := planFor(t, r, requestWithPassword("192.0.2.2", "anna", "right")); p.Set != s.Set || string(p.User) != "anna" {
		t.Error(p.Own)
	}
	if p := planFor(t, r, requestWithPassword("192.0.2.1", "anna", "right")); p.Set != s.Set {
		t.Error("a cached password is rejected:", p.Own)
	}
	inLoop := requestWithPassword("192.0.2.2", "anna", "right")
	inLoop.inEventLoop = true
	if p := planFor(t, r, inLoop); p.Set != s.Set {
		t.Error("a request with a cached password leaves the event loop")
	}
	inLoop = requestWithPassword("192.0.2.2", "anna", "wrong")
	inLoop.inEventLoop = true
	if p := planFor(t, r, inLoop); !p.SwitchEngine {
		t.Error("a password would be checked in an event loop:", p.Own)
	}
}

// TestRouteRateLimit: a route's rate limit does not affect other routes.
func TestRouteRateLimit(t *testing.T) {
	a, b := newService(t, "a", "", "a:1"), newService(t, "b", "", "b:1")
	a.Guard = &Guard{Rate: ratelimit.Rate{Every: 10 * time.Second, Burst: 2}}
	r := newRouter(t, Config{Default: b, Routes: []Route[*Service]{{Pattern: Pattern{Path: "/login"}, To: a}}})
	for i, want := range []bool{true, true, false} { // whether the request is admitted; the burst is 2
		q := testRequest{text: "GET /login HTTP/1.1|Host: h||", client: "192.0.2.1", now: rawconn.Instant(time.Hour)}
		if p := planFor(t, r, q); (p.Own == nil) != want {
			t.Errorf("request %d: %v", i, p.Own)
		}
		if p := planFor(t, r, get()); p.Set != b.Set {
			t.Error("another route is limited:", p.Own)
		}
	}
}
