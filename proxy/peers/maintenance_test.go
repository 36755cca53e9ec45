package peers

import (
	"reflect"
	"testing"
	"testing/synctest"

	"pingd/integration/testkit"
	"pingd/proxy/router"
)

// TestMaintenance: a site that one proxy closes is closed on all proxies, including those that
// start later, until it is reopened. An invalid key closes nothing.
func TestMaintenance(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		store := newFakeStore()
		start := func(name string) (*Sync, *router.Router) {
			r, err := router.New(router.Config{})
			if err != nil {
				t.Fatal(err)
			}
			s, err := New(Config{Name: name, Store: store, Router: r})
			if err != nil {
				t.Fatal(err)
			}
			go s.Run(t.Context())
			synctest.Wait()
			return s, r
		}
		a, _ := start("a")
		_, b := start("b")
		all := router.Closure{At: "/"}
		shop := router.Closure{At: "shop.example/x/", Except: []string{"10.0.0.0/8"}}
		for _, c := range []router.Closure{all, shop} {
			if err := a.CloseSite(t.Context(), c); err != nil {
				t.Fatal(err)
			}
		}
		// Two invalid keys: the first has an invalid host and path, and the second a value that is
		// not JSON.
		_ = store.Set(t.Context(), maintenancePrefix+"no path", "{}", 0)
		_ = store.Set(t.Context(), maintenancePrefix+"/x/", "soon", 0)
		_, late := start("c")
		for _, r := range []*router.Router{b, late} {
			if got := r.Closures(); len(got) != 2 || (!reflect.DeepEqual(got[0], shop) && !reflect.DeepEqual(got[1], shop)) {
				t.Errorf("%+v", got)
			}
		}
		if err := a.OpenSite(t.Context(), "/"); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		if got := b.Closures(); len(got) != 1 || !reflect.DeepEqual(got[0], shop) {
			t.Errorf("%+v", got)
		}
	})
}
