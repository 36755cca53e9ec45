//go:build e2e

package main

import (
	"bytes"
	"encoding/json"
	"reflect"
	"strings"
	"testing"
	"time"
)

// Each case makes one flag of "bench failover" invalid. Its key is the expected error.
func TestFailoverValidate(t *testing.T) {
	good := failoverCommand{Only: failoverSystems, Faults: failoverFaults, Rounds: 1, Try: time.Millisecond}
	if err := good.Validate(); err != nil {
		t.Error(err)
	}
	for want, invalidate := range map[string]func(*failoverCommand){
		"--only=etcd: unknown system\nhint: one or more of pingd,redis-sentinel":        func(c *failoverCommand) { c.Only = []string{"pingd", "etcd"} },
		"--faults=burn: unknown fault\nhint: one or more of kill,terminate,pause":       func(c *failoverCommand) { c.Faults = []string{"burn"} },
		"--rounds=0 and --try=1ms must be positive":                                     func(c *failoverCommand) { c.Rounds = 0 },
		"--rounds=1 and --try=-1s must be positive":                                     func(c *failoverCommand) { c.Try = -time.Second },
		"--only=: unknown system\nhint: one or more of pingd,redis-sentinel":            func(c *failoverCommand) { c.Only = []string{""} },
		"--faults=kill,pause: unknown fault\nhint: one or more of kill,terminate,pause": func(c *failoverCommand) { c.Faults = []string{"kill,pause"} },
	} {
		bad := good
		invalidate(&bad)
		if err := bad.Validate(); err == nil || err.Error() != want {
			t.Errorf("%v, want %q", err, want)
		}
	}
	// All mistakes are reported at once.
	if err := (&failoverCommand{Only: []string{"a"}, Faults: []string{"b"}}).Validate(); err == nil || strings.Count(err.Error(), "--") != 4 {
		t.Errorf("got %v, want errors that name four flags", err)
	}
}

// The report is printed as a table, whose lines are compared without their padding, and survives a
// round trip through JSON.
func TestFailoverPrints(t *testing.T) {
	r := &failoverReport{
		Machine: machine{Cores: 2}, Notes: []string{"a note"},
		Results: []failoverResult{
			{Fault: "kill", System: "pingd", Gaps: []float64{300, 100, 200}, Acked: 12345, Recovery: 1.25},
			{Fault: "kill", System: "redis-sentinel", Gaps: []float64{9000}, Lost: 3, Unclaimed: 4, Errors: 5, DoubleFailovers: 1},
		},
	}
	var text, object bytes.Buffer
	if err := r.print(&session{Stdout: &text}); err != nil {
		t.Fatal(err)
	}
	lines := strings.Split(text.String(), "\n")
	if len(lines) != 6 || !strings.HasPrefix(lines[0], "machine: 2 cores") || lines[1] != "a note" {
		t.Fatalf("%q", lines)
	}
	for i, want := range map[int]string{
		2: "fault system gap min median max ms acked lost double failovers unclaimed errors recovered after s",
		3: "kill pingd 100 200 300 12,345 0 0 0 0 1.2",
		4: "kill redis-sentinel 9000 9000 9000 0 3 1 4 5 0.0",
	} {
		if got := strings.Join(strings.Fields(lines[i]), " "); got != want {
			t.Errorf("line %d: %q, want %q", i, got, want)
		}
	}
	if err := r.print(&session{Stdout: &object, Flags: Flags{JSON: true}}); err != nil {
		t.Fatal(err)
	}
	var decoded failoverReport
	if err := json.Unmarshal(object.Bytes(), &decoded); err != nil || !reflect.DeepEqual(&decoded, r) {
		t.Errorf("%v, %+v", err, decoded)
	}
}
