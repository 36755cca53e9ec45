package proxyadmin

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/integration/testkit/simhttp"
	"pingd/proxy"
)

// fakeProxy serves the proxy API of an admin listener. It lists rows as its backends to a client
// with the secret "s3cret", and appends the actions that it receives to got. It explains any
// request, and dates it len(rows) seconds after the epoch, so that a proxy with more rows has the
// newer request.
func fakeProxy(t *testing.T, name string, rows []proxy.BackendStatus, got *[]proxy.Action) Addr {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /proxy/servers", func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "Bearer s3cret" {
			http.Error(w, "wrong secret", http.StatusUnauthorized)
			return
		}
		_ = json.NewEncoder(w).Encode(rows)
	})
	mux.HandleFunc("GET /proxy/explain", func(w http.ResponseWriter, r *http.Request) {
		_ = json.NewEncoder(w).Encode([]proxy.Request{{ID: r.URL.Query().Get("id"), Server: name, Time: time.Unix(int64(len(rows)), 0)}})
	})
	mux.HandleFunc("POST /proxy/servers", func(w http.ResponseWriter, r *http.Request) {
		var a proxy.Action
		if err := json.NewDecoder(r.Body).Decode(&a); err != nil || r.Header.Get("Content-Type") != "application/json" {
			t.Errorf("%v, %v", err, r.Header)
		}
		*got = append(*got, a)
		w.WriteHeader(http.StatusNoContent)
	})
	s := simhttp.NewServer(t, mux)
	return Addr{name, strings.TrimPrefix(s.URL, "http://")}
}

// The client merges the backends and requests of all proxies, and tolerates a proxy that it cannot
// reach. An action needs the name of the service only if several services have a backend with the
// given name.
func TestProxyAdmin(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		var actions []proxy.Action
		one := fakeProxy(t, "p1", []proxy.BackendStatus{{Service: "b", Name: "x", State: "UP"}, {Service: "a", Name: "y", State: "UP"}}, &actions)
		two := fakeProxy(t, "p2", []proxy.BackendStatus{{Service: "b", Name: "x", State: "DOWN", Check: "L4CON"}, {Service: "a", Name: "x"}, {Service: "c", Name: "z"}}, &actions)
		dead := Addr{Name: "p3"} // has no admin listener
		client := &Client{Proxies: []Addr{one, two, dead}, Secrets: []string{"new", "s3cret"}, Dial: testkit.Dialer(t).DialContext}

		rows, failed, err := client.Backends(t.Context())
		if err != nil || len(failed) != 1 || failed["p3"] == nil {
			t.Fatal(failed, err)
		}
		var got []string
		for _, r := range rows {
			got = append(got, r.Service+"/"+r.Name)
		}
		if strings.Join(got, " ") != "a/x a/y b/x c/z" || rows[2].Seen["p1"].State != "UP" || rows[2].Seen["p2"].State != "DOWN" || len(rows[0].Seen) != 1 {
			t.Errorf("%v: %+v", got, rows)
		}

		found, _, err := client.Explain(t.Context(), "a b&c")
		if err != nil || len(found) != 2 || found[0].ID != "a b&c" || found[0].Proxy != "p2" || found[1].Proxy != "p1" {
			t.Errorf("%+v, %v", found, err)
		}

		if _, err := client.Act(t.Context(), proxy.Action{Server: "q", Do: "drain"}); !errors.Is(err, ErrNoBackend) {
			t.Error(err)
		}
		if _, err := client.Act(t.Context(), proxy.Action{Server: "x", Do: "drain"}); !errors.Is(err, ErrAmbiguousBackend) {
			t.Error(err)
		}
		service, err := client.Act(t.Context(), proxy.Action{Server: "x", Service: "b", Do: "weight", Weight: 3})
		if err != nil || service != "b" || len(actions) != 1 || actions[0] != (proxy.Action{Server: "x", Service: "b", Do: "weight", Weight: 3}) {
			t.Errorf("%q, %v, actions %+v", service, err, actions)
		}
	})
}

func TestNoProxyResponds(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		m := fakeProxy(t, "p1", nil, nil)
		for name, client := range map[string]*Client{
			"wrong secret": {Proxies: []Addr{m}, Secrets: []string{"guess"}},
			"no admin":     {Proxies: []Addr{{Name: "p1"}}},
			"no proxy":     {},
		} {
			client.Dial = testkit.Dialer(t).DialContext
			if _, _, err := client.Backends(t.Context()); !errors.Is(err, ErrNoProxy) {
				t.Errorf("%s: %v", name, err)
			}
		}
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if _, err := (&Client{Proxies: []Addr{m}, Secrets: []string{"new", "s3cret"}, Dial: testkit.Dialer(t).DialContext}).Act(ctx, proxy.Action{Server: "x"}); !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
	})
}
