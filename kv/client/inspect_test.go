package client_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/kv/client"
)

// KeySizes reports every key, and Each reaches every member.
func TestInspect(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		nodes := startStore(t, 2)
		c := newClient(t, "", nodes[0].redis)
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		const keys = 500
		all := []any{"MSET"}
		for i := range keys {
			all = append(all, fmt.Sprint("k", i), i)
		}
		writeWithRetry(ctx, t, c, all...)
		writeWithRetry(ctx, t, c, "HSET", "big\r\n<b>", "f", strings.Repeat("v", 10_000))
		testkit.Eventually(t, "all keys on both nodes", func() bool {
			seen := map[string]client.KeySize{}
			err := c.KeySizes(ctx, func(found []client.KeySize) bool {
				for _, k := range found {
					seen[k.Key] = k
				}
				return true
			})
			big := seen["big\r\n<b>"]
			bigIsRight := big.Type == "hash" && big.Bytes > 10_000 && big.Bytes < 20_000
			smallIsRight := seen["k7"].Type == "string" && seen["k7"].Bytes > 0
			return err == nil && len(seen) == keys+1 && bigIsRight && smallIsRight
		})
		steps := 0
		if err := c.KeySizes(ctx, func([]client.KeySize) bool { steps++; return false }); err != nil || steps != 1 {
			t.Errorf("visit was called %d times although it returned false, %v", steps, err)
		}
		testkit.Eventually(t, "the addresses of both nodes", func() bool {
			members, err := c.Members(ctx)
			return err == nil && !slices.ContainsFunc(members, func(m client.Member) bool { return m.Redis == "" })
		})
		replies, err := c.Each(ctx, "PING")
		if err != nil || len(replies) != 2 {
			t.Fatalf("%v, %v", replies, err)
		}
		for _, r := range replies {
			if r.Err != nil || r.Reply != "PONG" || r.Name == "" {
				t.Errorf("%+v", r)
			}
		}
	})
}
