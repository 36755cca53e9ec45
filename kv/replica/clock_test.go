package replica

import (
	"testing"
	"time"

	"pingd/integration/testkit"
)

// A leader whose clock is a year ahead must not use it. It would expire every key at once, and then
// no key for a year.
func TestLeaderWithWrongClock(t *testing.T) {
	t.Parallel()
	for name, off := range map[string]time.Duration{"a year ahead": 365 * 24 * time.Hour, "a year behind": -365 * 24 * time.Hour} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testkit.Simulate(t, func(t *testing.T) {
				c := newCluster(t, 3, nil)
				wrong := c.nodes[0]
				wrong.cfg = func(cfg *Config) { cfg.Now = func() time.Time { return time.Now().Add(off) } }
				c.form()
				c.awaitVoters(3)
				c.nodes[1].mustDo("SET", "long", "v", "PX", "3600000")
				c.transferTo(wrong)
				c.nodes[1].mustDo("SET", "short", "v", "PX", "100")
				time.Sleep(200 * time.Millisecond)
				if got := c.nodes[1].mustDo("GET", "short"); got != "$-1" {
					t.Errorf("the key with a TTL of 100 ms = %q, want it expired", got)
				}
				if got := c.nodes[1].mustDo("GET", "long"); got != "$1\r\nv" {
					t.Errorf("the key with a TTL of an hour = %q, want v", got)
				}
				if now := time.UnixMilli(c.nodes[1].replica().Engine().Now()); time.Since(now).Abs() > clockTolerance {
					t.Errorf("log time is %s, want the time of the majority", now)
				}
			})
		})
	}
}
