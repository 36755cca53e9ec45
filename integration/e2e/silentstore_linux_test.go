//go:build e2e

package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/integration/testkit/procs"
	"pingd/integration/testkit/respclient"
)

const storeMachinesSecret = "the-secret-of-three-machines"

// storeMachines are three machines with a store and a proxy each.
type storeMachines struct {
	t   *testing.T
	all []*procs.Machine
}

// storeView is the part of PINGD STATUS that these tests read.
type storeView struct {
	Name    string `json:"name"`
	Leader  string `json:"leader"`
	Term    uint64 `json:"term"`
	Applied uint64 `json:"applied_index"`
	Voters  int    `json:"voters"`
}

func startStoreMachines(t *testing.T) *storeMachines {
	s, lan := &storeMachines{t: t}, procs.NewLAN(t)
	for _, name := range []string{"h1", "h2", "h3"} {
		s.all = append(s.all, lan.AddMachine(name))
	}
	for i, m := range s.all {
		m.Install(pingdPath(t), "pingd")
		m.WriteFile("/etc/pingd.secret", storeMachinesSecret, 0o600)
		command := fmt.Sprintf("pingd --role=store,proxy --name=h%d --advertise=10.0.0.%[1]d --bind=0.0.0.0 --data=/var/lib/pingd "+
			"--secret-file=/etc/pingd.secret --join=h1,h2,h3 --expect=3", i+1)
		if _, err := m.Start(t.Context(), "pingd", command); err != nil {
			t.Fatal(err)
		}
	}
	for _, m := range s.all {
		testkit.Eventually(t, "three voters", func() bool { v := s.view(m); return v.Voters == 3 && v.Leader != "" })
	}
	return s
}

// ask sends a command to the store of a machine, from that machine.
func (s *storeMachines) ask(m *procs.Machine, args ...string) (respclient.Reply, error) {
	raw, err := m.Dial(s.t.Context(), "tcp", "127.0.0.1:6379")
	if err != nil {
		return respclient.Reply{}, err
	}
	conn := respclient.NewConn(raw)
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(testkit.Patience))
	if _, err := conn.Call("AUTH", storeMachinesSecret); err != nil {
		return respclient.Reply{}, err
	}
	return conn.Call(args...)
}

// view returns the status of a machine's store, or the zero value if the store does not reply.
func (s *storeMachines) view(m *procs.Machine) (v storeView) {
	if reply, err := s.ask(m, "PINGD", "STATUS"); err == nil {
		_ = json.Unmarshal([]byte(reply.Text), &v)
	}
	return v
}

// leaderFirst returns the machines with the leader first.
func (s *storeMachines) leaderFirst() []*procs.Machine {
	var leader int
	testkit.Eventually(s.t, "a leader", func() bool {
		leader = slices.IndexFunc(s.all, func(m *procs.Machine) bool { v := s.view(m); return v.Leader != "" && v.Leader == v.Name })
		return leader >= 0
	})
	return slices.Concat(s.all[leader:], s.all[:leader])
}

// write waits until a write through m is acknowledged, and returns how long that took.
func (s *storeMachines) write(m *procs.Machine) time.Duration {
	began := time.Now()
	testkit.Await(s.t, func(context.Context) error { _, err := s.ask(m, "SET", "k", "v"); return err })
	return time.Since(began)
}

func (s *storeMachines) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// The leader's machine stops responding. Writes, PUBLISH and the subcommands keep working, and the
// machine catches up when it returns. The subcommands get the silent machine as their first --join
// address. CheckDuration enforces its limit only with the build tag deep, and otherwise logs the
// duration.
func TestStoreWithSilentMachine(t *testing.T) {
	t.Parallel()
	// DropFrames takes the percentages of sent and of received packets to drop.
	for name, fault := range map[string]struct{ begin, end func(*procs.Machine) error }{
		"stopped":        {(*procs.Machine).StopProcesses, (*procs.Machine).ContinueProcesses},
		"cannot receive": {func(m *procs.Machine) error { return m.DropFrames(0, 100) }, func(m *procs.Machine) error { return m.DropFrames(0, 0) }},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startStoreMachines(t)
			machines := s.leaderFirst()
			victim, survivor := machines[0], machines[1]
			lost := s.view(victim).Name
			runSubcommand := func(subcommand string) (string, error) {
				return survivor.Run(testkit.Context(t), "pingd --secret-file=/etc/pingd.secret --join="+lost+",h1,h2,h3 "+subcommand+" 2>&1")
			}
			testkit.Eventually(t, "three proxies", func() bool { out, _ := runSubcommand("status"); return strings.Count(out, "backends up") == 3 })
			s.must(fault.begin(victim))
			testkit.CheckDuration(t, "the first write", s.write(survivor), time.Second)

			began := time.Now()
			for range 20 {
				// A busy machine may cause another election, which closes the leader's connections.
				testkit.Await(t, func(context.Context) error { _, err := s.ask(survivor, "PUBLISH", "c", "m"); return err })
			}
			testkit.CheckDuration(t, "20 messages", time.Since(began), 400*time.Millisecond)

			began = time.Now()
			testkit.Await(t, func(context.Context) error { _, err := runSubcommand("servers"); return err })
			testkit.CheckDuration(t, "pingd servers", time.Since(began), 1500*time.Millisecond)

			began = time.Now()
			testkit.Await(t, func(context.Context) error { _, err := runSubcommand("redis-cli PING"); return err })
			testkit.CheckDuration(t, "pingd redis-cli", time.Since(began), time.Second)

			testkit.Eventually(t, "pingd status to show the loss", func() bool { out, _ := runSubcommand("status"); return strings.Contains(out, "2 of 3 members alive") })
			if testkit.Deep {
				time.Sleep(20 * time.Second) // long enough for TCP and Raft to back off
			}
			s.write(survivor)
			target := s.view(survivor).Applied
			s.must(fault.end(victim))
			began = time.Now()
			testkit.Eventually(t, "the machine to catch up", func() bool { return s.view(victim).Applied >= target })
			testkit.CheckDuration(t, "catching up", time.Since(began), 1500*time.Millisecond)
		})
	}
}
