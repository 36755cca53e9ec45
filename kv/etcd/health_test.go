package etcd

import (
	"context"
	"testing"
	"time"

	health "google.golang.org/grpc/health/grpc_health_v1"

	"pingd/integration/testkit"
)

// A node that has restarted and cannot reach a leader serves no reads. It is alive, but no health
// check may claim more than that.
func TestHealthOfNodeThatServesNothing(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		cluster := startCluster(t, 3, nil)
		node := cluster.Follower()
		node.Kill()
		for _, other := range cluster.Nodes {
			if other != node {
				other.Isolate()
			}
		}
		node.Start()
		s := cluster.servers[node]
		client := health.NewHealthClient(s.dial())
		check := func() string {
			return must(client.Check(t.Context(), &health.HealthCheckRequest{}))(t).Status.String()
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		updates := must(client.Watch(ctx, &health.HealthCheckRequest{}))(t)

		checkText(t, check(), "NOT_SERVING")
		checkText(t, must(updates.Recv())(t).Status.String(), "NOT_SERVING")
		checkText(t, s.request("GET", "/livez?verbose", ""), "200 ok")
		checkText(t, s.request("GET", "/livez/serializable_read", "")[:3], "503")

		for _, other := range cluster.Nodes {
			other.Heal()
		}
		checkText(t, must(updates.Recv())(t).Status.String(), "SERVING")
		checkText(t, check(), "SERVING")
		checkText(t, s.request("GET", "/livez/serializable_read", ""), "200 ok")
	})
}
