package replica

import (
	"errors"
	"log/slog"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"

	"pingd/integration/testkit"
	"pingd/kv/replica/logstore"
)

// A data directory knows the name of its node. That includes a directory of an older version, which
// has the name only in its log or its snapshot.
func TestDirectoryKeepsTheNameOfItsNode(t *testing.T) {
	if testing.Short() {
		t.Skip("reads many files, which is slow")
	}
	testkit.Simulate(t, func(t *testing.T) {
		c := newClusterOnDisk(t, 3, nil)
		leader := c.form()
		leader.mustDo("SET", "k", "v")
		for i, nd := range c.nodes {
			testkit.Eventually(t, "members are recorded", func() bool {
				_, ok := nd.replica().fsm.Member(nd.name)
				return ok
			})
			if i == 1 { // one node has its record in a snapshot, the others only in the log
				if err := nd.replica().takeSnapshot(1 /* trailing entries */); err != nil {
					t.Fatal(err)
				}
			}
		}
		for _, nd := range c.nodes {
			nd.stop()
			dir := nd.config().Dir
			for _, version := range []string{"this", "earlier"} {
				if got := NodeName(dir, slog.New(slog.DiscardHandler)); got != nd.name {
					t.Errorf("%s, directory of %s version: name %q", nd.name, version, got)
				}
				ownName := nd.name
				nd.name = "laptop.home"
				nd.cfg = func(cfg *Config) { cfg.Dir = dir }
				err := nd.tryStart()
				if !errors.Is(err, ErrOtherName) || !strings.Contains(err.Error(), "--name="+ownName) {
					t.Errorf("%s started as another node: %v", ownName, err)
				}
				nd.name = ownName
				// Remove the stored name, so that the next round sees a directory of an earlier version.
				s, err := logstore.OpenSized(dir, logstore.WAL, hclog.NewNullLogger(), testSegmentBytes)
				if err != nil {
					t.Fatal(err)
				}
				if err := errors.Join(s.SetFact(nameFact, ""), s.Close()); err != nil {
					t.Fatal(err)
				}
			}
		}
		if got := NodeName(t.TempDir(), slog.New(slog.DiscardHandler)); got != "" {
			t.Errorf("an empty directory has the name %q", got)
		}
	})
}
