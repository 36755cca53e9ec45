package cli

import (
	"bytes"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"pingd/cmd/pingd/config"
	"pingd/integration/testkit"
	"pingd/integration/testkit/simhttp"
)

// "pingd status" adds up the watches of the members that respond, and takes the keys from the newest.
func TestStatusShowsEtcd(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		member := func(name string, admin http.HandlerFunc) string {
			addr := simhttp.NewServer(t, admin).Listener.Addr()
			return fmt.Sprintf(`{"name": %q, "alive": true, "admin": "%s", "etcd": "http://%[1]s:2379"}`, name, addr)
		}
		status := func(keys, watches int) http.HandlerFunc {
			return func(w http.ResponseWriter, _ *http.Request) {
				fmt.Fprintf(w, `{"roles": {"store": {"raft": {"applied_index": %d}, "etcd": {"keys": %[1]d, "leases": 2, "revision": 9,
					"bytes": 25, "quota_bytes": 100, "watches": %d, "clients": 1}}}}`, keys, watches)
			}
		}
		silent := func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }
		members := []string{member("s1", status(7, 1)), member("s2", status(8, 3)), member("s3", silent), `{"name": "old", "alive": true}`}
		show := func(members []string) string {
			var out bytes.Buffer
			store := &fakeCluster{status: `{"leader": "s1", "members": [` + strings.Join(members, ",") + `]}`}
			if err := new(statusCmd).runWith(t.Context(), simulatedEnv(t, config.Options{}, &out), store); err != nil {
				t.Fatal(err)
			}
			return out.String()
		}
		want := regexp.MustCompile(`(?s)\netcd: keys 8, leases 2, watches 4, clients 2, revision 9, 25 % of the quota used\n.* ETCD .* http://s3:2379 `)
		if out := show(members); !want.MatchString(out) {
			t.Errorf("with etcd's API:\n%s", out)
		}
		if out := show(members[3:]); strings.Contains(strings.ToLower(out), "etcd") {
			t.Errorf("without etcd's API:\n%s", out)
		}
	})
}
