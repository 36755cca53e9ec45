//go:build e2e

package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"pingd/integration/loadgen"
	"pingd/integration/testkit/procs"
)

// directCommand compares direct return with proxying. With direct return, the balancer forwards
// only the client's packets, and the backend responds to the client directly.
type directCommand struct {
	Rounds int           `default:"5" help:"Number of rounds for each load and path."`
	For    time.Duration `default:"2s" help:"Duration of one measurement, in whole seconds."`
}

// Validate rejects values that wrk does not accept.
func (c *directCommand) Validate() error {
	if c.Rounds < 1 || c.For < time.Second {
		return fmt.Errorf("--rounds=%d must be positive, and --for=%s at least 1s", c.Rounds, c.For)
	}
	return nil
}

// The machines of the benchmark, as indexes of a vipNetwork, in which each machine is a network
// namespace.
const (
	directBalancer = iota
	directBackend
	directClient
)

const (
	directBackendAddr = vipPrefix + "2:80"
	directFileSize    = 4 << 20
)

// directPaths are the routes from the client to the backend. The first is the baseline.
var directPaths = []struct{ name, addr string }{
	{"no balancer", directBackendAddr},
	{"direct return", vipAddress + ":80"},
	{"proxy", vipAddress + ":81"},
}

// directLoad is a load, and the unit of work by which its cost is divided.
type directLoad struct {
	wrkLoad
	unit            string
	unitsPerRequest float64
	cpuUnit         time.Duration // the unit in which CPU time is reported
}

var directLoads = []directLoad{
	{wrkLoad: wrkLoad{clients: 4, path: "/large"}, unit: "GB", unitsPerRequest: directFileSize / 1e9, cpuUnit: time.Millisecond},
	{wrkLoad: wrkLoad{clients: 16, path: "/small", headers: []string{"Connection: close"}}, unit: "connection", unitsPerRequest: 1, cpuUnit: time.Microsecond},
}

// directResult holds the results of each round for one load and path. Costs are per unit of work.
type directResult struct {
	Unit    string `json:"unit"`
	CPUUnit string `json:"cpu_unit"`
	Path    string `json:"path"`

	Rate      []float64 `json:"units_per_second"`
	SystemCPU []float64 `json:"system_cpu"`
	AddedCPU  []float64 `json:"added_cpu"` // SystemCPU minus the baseline of the same round
	PingdCPU  []float64 `json:"pingd_cpu"`
	Bytes     []float64 `json:"balancer_bytes"` // received and sent
}

// directSetup is a client, a balancer and a backend on one switch.
type directSetup struct {
	network *vipNetwork
	pingd   *procs.Process
	wrk     string // a script that runs wrk on the client
}

// Run measures each path in each round and prints the report.
func (c *directCommand) Run(ctx context.Context, env *session) error {
	return env.WithLab(func(lab *procs.Lab) (err error) {
		binary, err := env.Binary(ctx, lab)
		if err != nil {
			return err
		}
		_, m, err := env.Inspect(lab)
		if err != nil {
			return err
		}
		setup := &directSetup{network: &vipNetwork{name: fmt.Sprintf("pgr%04x", rand.IntN(1<<16))}}
		defer func() { err = errors.Join(err, setup.network.close()) }()
		if err := setup.start(ctx, lab, binary); err != nil {
			return err
		}
		var results []directResult
		for _, load := range directLoads {
			load.duration = c.For
			byPath := make([]directResult, len(directPaths))
			for round := range c.Rounds {
				for i, path := range directPaths {
					f := &byPath[i]
					f.Unit, f.CPUUnit, f.Path = load.unit, strings.TrimPrefix(load.cpuUnit.String(), "1"), path.name
					if err := setup.measure(ctx, load, path.addr, f); err != nil {
						return fmt.Errorf("%s, round %d: %w", path.name, round+1, err)
					}
					f.AddedCPU = append(f.AddedCPU, f.SystemCPU[round]-byPath[0].SystemCPU[round])
				}
				env.Log.Info("round", "unit", load.unit, "round", round+1)
			}
			results = append(results, byPath...)
		}
		return printDirect(env, m, results)
	})
}

func (s *directSetup) start(ctx context.Context, lab *procs.Lab, binary string) error {
	for program, debianPackage := range map[string]string{"nginx": "nginx-light", "wrk": "wrk", "curl": "curl"} {
		if _, err := exec.LookPath(program); err != nil {
			return fmt.Errorf("%w\nhint: apt-get install %s", err, debianPackage)
		}
	}
	if err := s.network.create(3); err != nil {
		return fmt.Errorf("%w\nhint: it needs root and network namespaces", err)
	}
	dir, err := lab.Dir("direct")
	if err != nil {
		return err
	}
	s.wrk = filepath.Join(dir, "wrk")
	for name, content := range map[string]string{
		"large": strings.Repeat("x", directFileSize),
		"small": "x",
		"wrk":   fmt.Sprintf("#!/bin/sh\nexec ip netns exec %s wrk \"$@\"\n", s.network.namespace(directClient)),
		"nginx.conf": fmt.Sprintf("daemon off; master_process off; pid %s/nginx.pid; events {}\n"+
			"http { access_log off; sendfile on; server { listen 80 backlog=4096; root %[1]s; } }\n", dir),
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o700); err != nil { //nolint:gosec // one file is a script
			return err
		}
	}
	start := func(machine int, name string, command ...string) (*procs.Process, error) {
		return lab.Start(ctx, procs.Spec{Name: name, Path: "ip", Args: slices.Concat([]string{"netns", "exec", s.network.namespace(machine)}, command)})
	}
	// The backend accepts packets for the virtual address, but leaves ARP for it to the balancer.
	err = runShell("ip netns exec %s sysctl -w net.ipv4.conf.all.arp_ignore=1 net.ipv4.conf.all.arp_announce=2; ip -n %[1]s address add %s/32 dev lo",
		s.network.namespace(directBackend), vipAddress)
	if err != nil {
		return err
	}
	if _, err := start(directBackend, "nginx", "nginx", "-e", "stderr", "-c", filepath.Join(dir, "nginx.conf")); err != nil {
		return err
	}
	s.pingd, err = start(directBalancer, "pingd", binary, "--role=store,proxy", "--data="+filepath.Join(dir, "data"), "--vip="+vipAddress+"/24",
		"--proxy-tcp="+vipAddress+":80="+directBackendAddr+" return=direct", "--proxy-tcp=0.0.0.0:81="+directBackendAddr)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	return s.pingd.WaitReady(ctx, func(context.Context) (err error) {
		for _, path := range directPaths {
			err = errors.Join(err, runShell("ip netns exec %s curl -fsSm 1 --noproxy '*' http://%s/small", s.network.namespace(directClient), path.addr))
		}
		return err
	})
}

// directCounters are totals since the start.
type directCounters struct {
	at    time.Time
	idle  time.Duration // of all CPUs
	pingd time.Duration
	bytes int64
}

func (s *directSetup) readCounters() (c directCounters, err error) {
	if c.pingd, err = s.pingd.CPUTime(); err != nil {
		return c, err
	}
	devices, err := os.ReadFile(fmt.Sprintf("/proc/%d/net/dev", s.pingd.PID()))
	if err != nil {
		return c, err
	}
	const receivedBytes, sentBytes = 0, 8
	if c.bytes, err = sumColumns(string(devices), "eth0:", receivedBytes, sentBytes); err != nil {
		return c, err
	}
	// Idle time is measured exactly, whereas the kernel may only sample the other columns.
	stat, err := os.ReadFile("/proc/stat")
	if err != nil {
		return c, err
	}
	const idle, ioWait, stolen = 3, 4, 7
	ticks, err := sumColumns(string(stat), "cpu ", idle, ioWait, stolen)
	const tick = 10 * time.Millisecond // the unit of /proc/stat
	c.at, c.idle = time.Now(), time.Duration(ticks)*tick
	return c, err
}

// sumColumns adds up the given columns of the numbers that follow label in text.
func sumColumns(text, label string, columns ...int) (sum int64, err error) {
	_, rest, _ := strings.Cut(text, label)
	fields := strings.Fields(rest)
	for _, column := range columns {
		if column >= len(fields) {
			return 0, fmt.Errorf("no column %d after %q", column, label)
		}
		n, err := strconv.ParseInt(fields[column], 10, 64)
		if err != nil {
			return 0, err
		}
		sum += n
	}
	return sum, nil
}

// measure runs a load once and appends the results to f.
func (s *directSetup) measure(ctx context.Context, load directLoad, addr string, f *directResult) error {
	before, err := s.readCounters()
	if err != nil {
		return err
	}
	result, err := runWrk(ctx, s.wrk, addr, load.wrkLoad)
	if err != nil {
		return err
	}
	if result.failed > 0 {
		return fmt.Errorf("%d of %d requests failed", result.failed, result.requests)
	}
	after, err := s.readCounters()
	if err != nil {
		return err
	}
	units := float64(result.requests) * load.unitsPerRequest
	busy := time.Duration(runtime.NumCPU())*after.at.Sub(before.at) - (after.idle - before.idle)
	f.Rate = append(f.Rate, result.rate*load.unitsPerRequest)
	f.SystemCPU = append(f.SystemCPU, float64(busy)/float64(load.cpuUnit)/units)
	f.PingdCPU = append(f.PingdCPU, float64(after.pingd-before.pingd)/float64(load.cpuUnit)/units)
	f.Bytes = append(f.Bytes, float64(after.bytes-before.bytes)/units)
	return nil
}

func printDirect(env *session, m machine, results []directResult) error {
	if env.JSON {
		return writeJSON(env.Stdout, map[string]any{"machine": m, "figures": results})
	}
	fmt.Fprintln(env.Stdout, m)
	fmt.Fprintln(env.Stdout, "medians per unit; system = all CPUs of this machine, so nothing else may run; added = system minus the round without a balancer")
	t := table{Header: []string{"unit", "path", "units/s", "CPU unit", "system", "added", "range", "pingd process", "bytes through the balancer"}}
	for _, f := range results {
		t.Add(f.Unit, f.Path, formatMillis(loadgen.Median(f.Rate)), f.CPUUnit, formatMillis(loadgen.Median(f.SystemCPU)), fmt.Sprintf("%.1f", loadgen.Median(f.AddedCPU)),
			fmt.Sprintf("%.1f to %.1f", slices.Min(f.AddedCPU), slices.Max(f.AddedCPU)), formatMillis(loadgen.Median(f.PingdCPU)), formatRate(loadgen.Median(f.Bytes)))
	}
	return t.Write(env.Stdout)
}
