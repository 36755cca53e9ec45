package main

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

// fakeProxy serves the proxy API of an admin listener, with a secret, and records the actions.
func fakeProxy(t *testing.T, name string, rows []proxy.BackendStatus, got *[]proxy.Action) proxyAddr {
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
	return proxyAddr{name, strings.TrimPrefix(s.URL, "http://")}
}

func TestProxyAdmin(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		var actions []proxy.Action
		one := fakeProxy(t, "p1", []proxy.BackendStatus{{Service: "b", Name: "x", State: "UP"}, {Service: "a", Name: "y", State: "UP"}}, &actions)
		two := fakeProxy(t, "p2", []proxy.BackendStatus{{Service: "b", Name: "x", State: "DOWN", Check: "L4CON"}, {Service: "a", Name: "x"}, {Service: "c", Name: "z"}}, &actions)
		dead := proxyAddr{"p3", ""}
		f := &proxyAdmin{proxies: []proxyAddr{one, two, dead}, secrets: []string{"new", "s3cret"}, dial: testkit.Dialer(t).DialContext}

		rows, silent, err := f.servers(t.Context())
		if err != nil || len(silent) != 1 || silent["p3"] == nil {
			t.Fatal(silent, err)
		}
		var got []string
		for _, r := range rows {
			got = append(got, r.Service+"/"+r.Name)
		}
		if strings.Join(got, " ") != "a/x a/y b/x c/z" || rows[2].Seen["p1"].State != "UP" || rows[2].Seen["p2"].State != "DOWN" || len(rows[0].Seen) != 1 {
			t.Errorf("%v: %+v", got, rows)
		}

		for name, want := range map[string]string{"p1": "proxy p1: 2 of 2 servers up", "p2": "proxy p2: 0 of 3 servers up; x  (-), x DOWN (refuses connections), z  (-)", "p4": "proxy p4: 0 of 0 servers up"} {
			if got := serversOf(name, rows); got != want {
				t.Errorf("%q, want %q", got, want)
			}
		}

		found, _, err := f.explain(t.Context(), "a b&c")
		if err != nil || len(found) != 2 || found[0].ID != "a b&c" || found[0].Proxy != "p2" || found[1].Proxy != "p1" {
			t.Errorf("%+v, %v", found, err)
		}

		if _, err := f.act(t.Context(), proxy.Action{Server: "q", Do: "drain"}); !errors.Is(err, errNoServer) {
			t.Error(err)
		}
		if _, err := f.act(t.Context(), proxy.Action{Server: "x", Do: "drain"}); !errors.Is(err, errWhichServer) {
			t.Error(err)
		}
		service, err := f.act(t.Context(), proxy.Action{Server: "x", Service: "b", Do: "weight", Weight: 3})
		if err != nil || service != "b" || len(actions) != 1 || actions[0] != (proxy.Action{Server: "x", Service: "b", Do: "weight", Weight: 3}) {
			t.Errorf("%q, %v, actions %+v", service, err, actions)
		}
	})
}

func TestNoProxyAnswers(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		m := fakeProxy(t, "p1", nil, nil)
		for name, f := range map[string]*proxyAdmin{
			"wrong secret": {proxies: []proxyAddr{m}, secrets: []string{"guess"}},
			"no admin":     {proxies: []proxyAddr{{name: "p1"}}},
			"no proxy":     {},
		} {
			f.dial = testkit.Dialer(t).DialContext
			if _, _, err := f.servers(t.Context()); !errors.Is(err, errNoProxy) {
				t.Errorf("%s: %v", name, err)
			}
		}
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if _, err := (&proxyAdmin{proxies: []proxyAddr{m}, secrets: []string{"new", "s3cret"}, dial: testkit.Dialer(t).DialContext}).act(ctx, proxy.Action{Server: "x"}); !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
	})
}
