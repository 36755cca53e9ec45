package v2api

import (
	"fmt"
	"strings"
	"testing"

	"pingd/integration/testkit"
	"pingd/kv/etcd/access"
	"pingd/kv/etcd/store/storetest"
)

func TestClusterPaths(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		c := storetest.Start(t, 3)
		follower, leader := serve(t, c.Follower(), access.Open()), serve(t, c.Leader(), access.Open())
		leaderID := formatID(c.Leader().Store.Header().MemberID)
		for _, tc := range []struct {
			endpoint
			request string
			status  int
			part    string
		}{
			{follower, "GET /v2/machines", 200, "http://n1:2379, http://n2:2379, http://n3:2379"},
			{follower, "GET /v2/members", 200, `"clientURLs":["http://n3:2379"]}]}`},
			{follower, "GET /v2/members/leader", 200, fmt.Sprintf(`{"id":%q,"name":%q`, leaderID, c.Leader().Name)},
			{follower, "GET /v2/stats/self", 200, `"state":"StateFollower"`},
			{leader, "GET /v2/stats/self", 200, `"state":"StateLeader"`},
			{follower, "GET /v2/stats/leader", 403, "not current leader"},
			{leader, "GET /v2/stats/leader", 200, fmt.Sprintf(`"leader":%q`, leaderID)},
			{leader, "GET /v2/stats/store", 404, "pingd status"},
			{leader, "GET /v2/auth/enable", 200, `{"enabled":false}`},
			{leader, "PUT /v2/auth/users/alice", 403, "ACL SETUSER"},
			{leader, "DELETE /v2/members/" + leaderID, 409, "pingd remove"},
			{leader, "GET /v2/keysx", 404, "Not found"},
		} {
			response := tc.send(tc.request)
			if body := tc.readAll(response); response.StatusCode != tc.status || !strings.Contains(body, tc.part) {
				t.Errorf("%s: got %d %s", tc.request, response.StatusCode, body)
			}
		}
	})
}
