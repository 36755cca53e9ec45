//go:build e2e

package main

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"time"

	"pingd/integration/loadgen"
)

// --fault accepts only the exact names of faults. An invalid name leaves the value unchanged.
func TestFaultsByName(t *testing.T) {
	for _, name := range loadFaults {
		var f loadFault
		if err := f.UnmarshalText([]byte(name)); err != nil || f != name {
			t.Errorf("%s is %s, %v", name, f, err)
		}
	}
	for _, name := range []string{"", "kill", "KILL-LEADER", "kill-leader ", "kill-leader,none"} {
		f := noFault
		if err := f.UnmarshalText([]byte(name)); err == nil || f != noFault || !strings.Contains(err.Error(), "hint: one of kill-leader, ") {
			t.Errorf("%q is %s, %v", name, f, err)
		}
	}
}

// Faults are spread evenly, so that the gap of each fault is measured separately.
func TestFaultsAreSpread(t *testing.T) {
	for _, test := range []struct {
		faults []loadFault
		n      int           // how many faults are injected
		every  time.Duration // the interval between them, in a run of 12 s
	}{
		{nil, 0, 12 * time.Second},
		{[]loadFault{noFault, noFault}, 0, 12 * time.Second},
		{[]loadFault{killLeader}, 1, 6 * time.Second},
		{[]loadFault{killLeader, noFault, pauseLeader, stopCounter}, 3, 3 * time.Second},
	} {
		c := &loadCommand{Fault: test.faults, For: 12 * time.Second}
		in := newFaultInjector(c, slog.New(slog.DiscardHandler), nil, loadgen.NewRecorder(0))
		if len(in.faults) != test.n || in.interval != test.every || len(c.Fault) != len(test.faults) {
			t.Errorf("%v: injects %v every %s, and the command's list is now %v", test.faults, in.faults, in.interval, c.Fault)
		}
		if test.n == 0 {
			if err := in.run(t.Context()); err != nil || in.reports() != nil {
				t.Errorf("without faults: %v, %v", err, in.reports())
			}
		}
	}
}

// The report of "bench load" mentions unclaimed visits only if the counter's final value was
// verified.
func TestLoadPrints(t *testing.T) {
	full := loadReport{
		Clients: 5, Seconds: 1.5, Account: loadgen.Account{Acked: 1000, Lost: 2, Duplicates: 1, Unclaimed: 7}, Verified: true,
		Errors: 3, ErrorKinds: map[string]int64{"timeout": 2, "refused": 1}, LongestGap: 250,
		Faults: []loadFaultReport{{Fault: killLeader, Target: "store1", At: 0.5, Gap: 249}},
	}
	for name, test := range map[string]struct {
		change       func(*loadReport)
		want, absent []string
	}{
		"verified":     {func(*loadReport) {}, []string{"acked       1,000", "lost        2", "unclaimed   7", "1 x refused", "longest gap 250 ms", "kill-leader  store1 at 0.5 s: longest gap 249 ms"}, []string{"not compared"}},
		"not verified": {func(r *loadReport) { r.Verified = false }, []string{"not compared with the counter's value"}, []string{"unclaimed"}},
	} {
		r := full
		test.change(&r)
		var out bytes.Buffer
		if err := r.print(&session{Stdout: &out}); err != nil {
			t.Fatal(err)
		}
		for _, want := range test.want {
			if !strings.Contains(out.String(), want) {
				t.Errorf("%s: no %q in\n%s", name, want, &out)
			}
		}
		for _, absent := range test.absent {
			if strings.Contains(out.String(), absent) {
				t.Errorf("%s: %q in\n%s", name, absent, &out)
			}
		}
		if !r.Verified && (r.Unclaimed != 0 || r.Final != 0) {
			t.Errorf("%s: the report has unverified values: %+v", name, r.Account)
		}
	}
}
