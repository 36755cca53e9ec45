package clusterstatus

import (
	"errors"
	"slices"
	"testing"
	"time"

	"pingd/cmd/pingd/node/admin"
	"pingd/integration/testkit"
	"pingd/monitor/cluster"
)

// The log of a node and the output of its programs come from its admin listener.
func TestLogLines(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		ln := testkit.Listen(t)
		out := new(admin.Output)
		s, err := admin.New(admin.Config{Listener: ln, Name: "h1", Output: out})
		if err != nil {
			t.Fatal(err)
		}
		done := make(chan error)
		go func() { done <- s.Run(t.Context()) }()
		t.Cleanup(func() {
			if err := <-done; err != nil {
				t.Error(err)
			}
		})
		// Node h1 has a line in its own log, and a line of output from a program named h1-8001.
		_, _ = out.Write([]byte("level=INFO msg=started\n"))
		out.Add("h1-8001", "GET /")
		// This node runs an older version without /log, and its name looks like the name of a
		// program of h1.
		older := startProcess(t, "h1-8", nil, "", "")
		c := newCollector(t, "", Announcement{Name: "h1", Admin: s.Addr()}, older)
		for name, want := range map[string]string{"h1": "level=INFO msg=started", "h1-8001": "GET /", "shop/h1-8001": "GET /"} {
			if l, err := c.LogLines(t.Context(), name); err != nil || !slices.Equal(l.Lines, []string{want}) || !slices.Equal(l.Programs, []string{"h1-8001"}) {
				t.Errorf("%s: %+v, %v", name, l, err)
			}
		}
		for _, name := range []string{"h1-8", "h1-none", "h2"} {
			if _, err := c.LogLines(t.Context(), name); !errors.Is(err, errNoProcess) {
				t.Errorf("%s: %v", name, err)
			}
		}
		if list, err := c.Troubles(t.Context()); err != nil || len(list) != 0 {
			t.Errorf("warnings before the first one: %+v, %v", list, err)
		}
		_, _ = out.Write([]byte("time=2026-01-02T03:04:05Z level=ERROR msg=broken err=EOF\n"))
		time.Sleep(time.Minute) // until the cached list is out of date
		if list, err := c.Troubles(t.Context()); err != nil || len(list) != 1 || list[0].Text != "h1: broken: err=EOF" || list[0].Severity != cluster.Bad || list[0].Subject != "h1" {
			t.Errorf("warnings %+v, %v", list, err)
		}
	})
}
