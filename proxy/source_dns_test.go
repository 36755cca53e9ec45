package proxy

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"pingd/integration/testkit"
)

// fakeResolver maps names to addresses. A name that is set to "" does not resolve.
type fakeResolver struct {
	mu    sync.Mutex
	names map[string]string
}

var errNoName = errors.New("no such host")

func (r *fakeResolver) set(name, addrs string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.names[name] = addrs
}

func (r *fakeResolver) lookup(_ context.Context, host string) (all []netip.Addr, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, a := range strings.Fields(r.names[host]) {
		all = append(all, netip.MustParseAddr(a))
	}
	if len(all) == 0 {
		return nil, errNoName
	}
	return all, nil
}

// TestNameWithSeveralAddresses: each address is a backend for as long as the resolver returns it.
// Only the addresses of one IP version count, the more numerous one, so "dual" stays a single
// backend. A name with one address or none is left unchanged.
func TestNameWithSeveralAddresses(t *testing.T) {
	simulate(t, func(t *testing.T) {
		r := &fakeResolver{names: map[string]string{"one": "10.0.0.1", "dual": "10.0.0.2 fd00::2", "app": "::ffff:10.0.0.4 10.0.0.3 fd00::3"}}
		src := resolvingSource{
			Source: Static([]Backend{
				mustParseBackend(t, "", "one:80"), mustParseBackend(t, "", "dual:80"), mustParseBackend(t, "", "none:80"), mustParseBackend(t, "", "10.0.0.9:80"),
				mustParseBackend(t, "", "https://app:443 check=/ weight=3"),
			}),
			lookup: r.lookup,
			every:  time.Second,
		}
		var got []string
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go func() {
			_ = src.Watch(ctx, func(list []Backend) {
				var names []string
				for _, b := range list {
					names = append(names, b.Name+"="+b.Addr)
					if strings.HasPrefix(b.Name, "app:443@") && (b.Check.Host != "app:443" || b.TLS.Name != "app" || b.Weight != 3) {
						t.Errorf("%+v", b)
					}
				}
				got = append(got, strings.Join(names, " "))
			})
		}()
		const others = "one:80=one:80 dual:80=dual:80 none:80=none:80 10.0.0.9:80=10.0.0.9:80 "
		// expectUpdates waits for the next lookup and checks the lists that were delivered since
		// the last call. A list is written as NAME=ADDRESS for each backend.
		expectUpdates := func(what, want string) {
			t.Helper()
			time.Sleep(1500 * time.Millisecond)
			synctest.Wait()
			if all := strings.Join(got, "; "); all != want {
				t.Errorf("%s: %s", what, all)
			}
			got = nil
		}
		expectUpdates("at the start", others+"app:443@10.0.0.3=10.0.0.3:443 app:443@10.0.0.4=10.0.0.4:443")
		expectUpdates("unchanged", "")
		r.set("app", "10.0.0.4 10.0.0.5")
		expectUpdates("another container", others+"app:443@10.0.0.4=10.0.0.4:443 app:443@10.0.0.5=10.0.0.5:443")
		r.set("app", "")
		expectUpdates("the name is gone, its addresses stay", "")
		r.set("app", "10.0.0.5")
		expectUpdates("one is left", others+"app:443=app:443")
	})
}

// Requests are balanced evenly among the addresses of one host name.
func TestRequestsGoToAllAddresses(t *testing.T) {
	simulate(t, func(t *testing.T) {
		r := &fakeResolver{names: map[string]string{"app": "127.0.0.1 127.0.0.2"}}
		for _, ip := range []string{"127.0.0.1", "127.0.0.2"} {
			srv := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, ip) })}
			ln := testkit.ListenOn(t, ip+":8000")
			go func() { _ = srv.Serve(ln) }()
			defer srv.Close()
		}
		p := runProxy(t, Config{Source: Static([]Backend{mustParseBackend(t, "", "app:8000")}), Lookup: r.lookup})
		waitForBackends(t, p, 2)
		c, served := plainClient(t), map[string]int{}
		for range 4 {
			_, body := getWithHeaders(t, c, p, testHost, "/")
			served[body]++
		}
		if served["127.0.0.1"] != 2 || served["127.0.0.2"] != 2 {
			t.Errorf("requests by address: %v", served)
		}
	})
}
