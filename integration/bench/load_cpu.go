//go:build e2e

package main

import (
	"context"
	"fmt"
	"io"
	"syscall"
	"time"

	"pingd/integration/testkit/procs"
)

// loadRole is the name of the load generator, which is this process, in the report.
const loadRole = "load"

// roleCPU is the CPU time per visit of all processes with one role.
type roleCPU struct {
	Role   string  `json:"role"`
	User   float64 `json:"user_us"`
	System float64 `json:"system_us"`
}

// cpuWatch reads the CPU time of a cluster's processes before and after the load.
type cpuWatch struct {
	roles     []string
	processes map[string][]*procs.Process
	before    map[string]procs.Usage
}

// watchCPU takes the reading before the load. The leader is reported separately from the followers,
// because it does most of the store's work.
func watchCPU(ctx context.Context, c *procs.Cluster) (*cpuWatch, error) {
	leader, err := c.WaitLeader(ctx)
	if err != nil {
		return nil, err
	}
	w := &cpuWatch{roles: []string{"counters", "proxies", "leader", "followers", loadRole}, processes: map[string][]*procs.Process{}}
	for _, n := range c.Stores {
		role := "followers"
		if n == leader {
			role = "leader"
		}
		w.processes[role] = append(w.processes[role], n.Process)
	}
	for _, n := range c.Counters {
		w.processes["counters"] = append(w.processes["counters"], n.Process)
	}
	for _, n := range c.Proxies {
		w.processes["proxies"] = append(w.processes["proxies"], n.Process)
	}
	w.before, err = w.readUsage()
	return w, err
}

func (w *cpuWatch) readUsage() (map[string]procs.Usage, error) {
	all := map[string]procs.Usage{}
	for role, list := range w.processes {
		var sum procs.Usage
		for _, p := range list {
			u, err := p.Usage()
			if err != nil {
				return nil, err
			}
			sum.User += u.User
			sum.System += u.System
		}
		all[role] = sum
	}
	var self syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &self); err != nil {
		return nil, fmt.Errorf("read the CPU time of the load generator: %w", err)
	}
	all[loadRole] = procs.Usage{User: time.Duration(self.Utime.Nano()), System: time.Duration(self.Stime.Nano())}
	return all, nil
}

// perVisit returns the CPU time used since watchCPU, in microseconds per visit. It returns nil if w
// is nil.
func (w *cpuWatch) perVisit(visits int64) ([]roleCPU, error) {
	if w == nil {
		return nil, nil
	}
	after, err := w.readUsage()
	if err != nil {
		return nil, err
	}
	microsPerVisit := func(d time.Duration) float64 { return float64(d.Nanoseconds()) / 1e3 / float64(max(1, visits)) }
	var list []roleCPU
	for _, role := range w.roles {
		b, a := w.before[role], after[role]
		list = append(list, roleCPU{Role: role, User: microsPerVisit(a.User - b.User), System: microsPerVisit(a.System - b.System)})
	}
	return list, nil
}

func printCPU(w io.Writer, list []roleCPU) {
	if len(list) == 0 {
		return
	}
	var sum float64
	fmt.Fprintln(w, "  CPU per visit, user + system:")
	for _, r := range list {
		fmt.Fprintf(w, "    %-10s %5.1f + %5.1f us\n", r.Role, r.User, r.System)
		if r.Role != loadRole {
			sum += r.User + r.System
		}
	}
	fmt.Fprintf(w, "    %-10s %13.1f us, without the load generator\n", "total", sum)
}
