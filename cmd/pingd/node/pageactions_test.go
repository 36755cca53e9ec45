package node

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"pingd/cmd/pingd/node/proxyadmin"
	"pingd/integration/testkit"
	"pingd/integration/testkit/simhttp"
	"pingd/monitor/clusterstatus"
	"pingd/proxy"
)

// The monitor page drains backends and sets their weights through the API of the proxies. It names
// a backend as "name" or "service/name". In this test two services have a backend with the same
// name, and the name of one service contains a slash.
func TestPageActions(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		var got []proxy.Action
		srv := simhttp.NewServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodGet {
				_ = json.NewEncoder(w).Encode([]proxy.BackendStatus{{Service: "app/servers", Name: "a"}, {Service: "api", Name: "a"}, {Service: "api", Name: "b"}})
				return
			}
			var a proxy.Action
			if err := json.NewDecoder(r.Body).Decode(&a); err != nil {
				t.Error(err)
			}
			got = append(got, a)
		}))
		var announced atomic.Pointer[clusterstatus.Announcement]
		collector := clusterstatus.New(clusterstatus.Self(&announced), nil, nil, slog.New(slog.DiscardHandler))
		actions := pageActions{cluster: collector, proxies: proxyadmin.Client{Dial: testkit.Dialer(t).DialContext}}
		if err := actions.Drain(t.Context(), "b", true /* drain */); !errors.Is(err, clusterstatus.ErrNoList) {
			t.Errorf("before the list of processes is known: %v", err)
		}
		announced.Store(&clusterstatus.Announcement{Name: "one", Admin: strings.TrimPrefix(srv.URL, "http://"), Roles: []string{"proxy"}})
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error)
		go func() { done <- collector.Follow(ctx) }()
		synctest.Wait()
		for _, err := range []error{
			actions.Drain(ctx, "b", true /* drain */), actions.Drain(ctx, "api/a", false /* drain */), actions.SetWeight(ctx, "app/servers/a", 5),
		} {
			if err != nil {
				t.Error(err)
			}
		}
		want := []proxy.Action{{Service: "api", Server: "b", Do: "drain"}, {Service: "api", Server: "a", Do: "ready"}, {Service: "app/servers", Server: "a", Do: "weight", Weight: 5}}
		for i, w := range want {
			if i >= len(got) || got[i] != w {
				t.Fatalf("got %+v, want %+v", got, want)
			}
		}
		if err := actions.Drain(ctx, "a", true /* drain */); !errors.Is(err, proxyadmin.ErrAmbiguousBackend) {
			t.Errorf("a backend name in two services: %v", err)
		}
		if err := actions.SetWeight(ctx, "api/none", 1); !errors.Is(err, proxyadmin.ErrNoBackend) {
			t.Errorf("an unknown backend: %v", err)
		}
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}

// The page shows neither a request's query string nor the client's address.
func TestPageRequest(t *testing.T) {
	done := 12.5
	got := pageRequest(&proxy.Request{
		ID: "7", Method: "GET", Host: "shop.example.org", Target: "/reset?token=KEY", Client: "192.0.2.7", Status: 502, End: "ok", Done: &done,
		Attempts: []proxy.Attempt{{Server: "c1", What: "no connection could be made"}},
	})
	text, err := json.Marshal(got)
	if err != nil || strings.Contains(string(text), "KEY") || strings.Contains(string(text), "192.0.2.7") {
		t.Errorf("%s, %v", text, err)
	}
	if strings.Contains(strings.Join(got.Steps, ""), "request 7") {
		t.Errorf("the steps repeat the ID of the request: %s", text)
	}
	if got.Path != "/reset" || got.MS != 12.5 || got.Why != "c1: no connection could be made" || !strings.Contains(got.Steps[len(got.Steps)-1], "status 502") {
		t.Errorf("%s", text)
	}
}
