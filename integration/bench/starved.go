//go:build e2e

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"pingd/integration/loadgen"
	"pingd/integration/testkit"
	"pingd/integration/testkit/procs"
	"pingd/integration/testkit/thirdparty"
)

// starvedCommand measures how soon a lost leader is replaced, and then counts elections that
// no fault has caused, while other programs keep the machine busy.
type starvedCommand struct {
	Loops  int           `default:"24" help:"Busy loops beside the clusters."`
	Nice   int           `default:"0" help:"Niceness of the loops."`
	For    time.Duration `default:"20s" help:"How long the loops run."`
	Rounds int           `default:"4" help:"Rounds of each fault before that (0: none)."`
}

// Validate refuses values that measure nothing.
func (c *starvedCommand) Validate() error {
	if c.Loops < 0 || c.For <= 0 || c.Rounds < 0 {
		return fmt.Errorf("--loops=%d, --for=%s and --rounds=%d must not be negative", c.Loops, c.For, c.Rounds)
	}
	return nil
}

// starvedGroup is a cluster whose terms are counted: each election begins one.
type starvedGroup struct {
	name  string
	terms []func(ctx context.Context) (uint64, error) // of each node
}

// starvedFigure is one cluster beside the loops.
type starvedFigure struct {
	System    string `json:"system"`
	Elections uint64 `json:"elections"`
}

// starvedReport is the result of starved.
type starvedReport struct {
	Machine machine          `json:"machine"`
	Note    string           `json:"note"`
	Starved []starvedFigure  `json:"starved"`
	Faults  []failoverFigure `json:"calm"`
}

// Run starts the clusters, then the loops, and reports.
func (c *starvedCommand) Run(ctx context.Context, env *session) error {
	return env.WithLab(func(lab *procs.Lab) error {
		_, m, err := env.Inspect(lab)
		if err != nil {
			return err
		}
		report := &starvedReport{Machine: m, Note: fmt.Sprintf("three nodes each, beside %d busy loops of niceness %d for %s", c.Loops, c.Nice, c.For)}
		idle, err := env.StartCluster(ctx, lab, procs.ClusterConfig{Stores: 3, Prefix: "idle-"})
		if err != nil {
			return err
		}
		// Before the loops, which make the election timeout longer for a while.
		faults := failoverCommand{Every: 5 * time.Millisecond, Try: 100 * time.Millisecond, PauseFor: 2 * time.Second, Rounds: c.Rounds}
		for _, fault := range []string{"kill", "pause"} {
			if c.Rounds == 0 {
				break
			}
			figures, err := faults.measure(ctx, env, []leaderGroup{pingdGroup(idle)}, fault)
			if err != nil {
				return err
			}
			report.Faults = append(report.Faults, figures...)
		}
		if err := c.starved(ctx, env, lab, idle, report); err != nil {
			return err
		}
		return report.print(env)
	})
}

// starved counts elections beside the loops.
func (c *starvedCommand) starved(ctx context.Context, env *session, lab *procs.Lab, idle *procs.Cluster, report *starvedReport) error {
	busy, err := env.StartCluster(ctx, lab, procs.ClusterConfig{Stores: 3, Prefix: "busy-"})
	if err != nil {
		return err
	}
	starting, cancel := context.WithTimeout(ctx, startWithin)
	defer cancel()
	etcd, err := thirdparty.StartEtcd(starting, lab, "etcd", 3)
	if err != nil {
		return err
	}
	if _, err := busy.WaitHealthy(starting); err != nil {
		return err
	}
	groups := []starvedGroup{pingdTerms("pingd, idle", idle), pingdTerms(fmt.Sprintf("pingd, %d clients write", starvedWriters), busy), etcdTerms("etcd, idle", etcd)}
	before, err := termsOf(ctx, groups)
	if err != nil {
		return err
	}
	loops, err := startLoops(ctx, lab, c.Loops, c.Nice)
	if err != nil {
		return err
	}
	env.Log.Info("loops run", "loops", c.Loops, "for", c.For)
	if err := writeFor(ctx, busy, c.For); err != nil {
		return err
	}
	for _, l := range loops {
		if err := l.Kill(); err != nil {
			return err
		}
	}
	after, err := termsOf(ctx, groups)
	if err != nil {
		return err
	}
	for i, g := range groups {
		report.Starved = append(report.Starved, starvedFigure{g.name, after[i] - before[i]})
	}
	return nil
}

// starvedWriters is the number of clients of the busy cluster.
const starvedWriters = 4

// writeFor lets clients write, each its own key, one write after the other.
func writeFor(ctx context.Context, to *procs.Cluster, d time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	results := make(chan error, starvedWriters)
	for i := range starvedWriters {
		w := loadgen.Writer{Key: fmt.Sprint("bench:starved", i), Try: time.Second, Locate: loadgen.InTurn(to.RedisAddrs())}
		go func() { results <- w.Run(ctx, loadgen.NewRecorder(0)) }()
	}
	var errs []error
	for range starvedWriters {
		errs = append(errs, <-results)
	}
	return errors.Join(errs...)
}

func startLoops(ctx context.Context, lab *procs.Lab, n, nice int) (loops []*procs.Process, err error) {
	for i := range n {
		p, err := lab.Start(ctx, procs.Spec{Name: "loop" + strconv.Itoa(i+1), Path: "/usr/bin/nice", Args: []string{"-n", strconv.Itoa(nice), "/bin/sh", "-c", "while :; do :; done"}})
		if err != nil {
			return nil, err
		}
		loops = append(loops, p)
	}
	return loops, nil
}

// termsOf returns the newest term of each group.
func termsOf(ctx context.Context, groups []starvedGroup) ([]uint64, error) {
	list := make([]uint64, len(groups))
	for i, g := range groups {
		for _, term := range g.terms {
			if err := testkit.Poll(ctx, func(ctx context.Context) error {
				n, err := term(ctx)
				list[i] = max(list[i], n)
				return err
			}); err != nil {
				return nil, fmt.Errorf("term of %s: %w", g.name, err)
			}
		}
	}
	return list, nil
}

var errNoTerm = errors.New("no term in the answer")

func pingdTerms(name string, c *procs.Cluster) starvedGroup {
	g := starvedGroup{name: name}
	for _, n := range c.Stores {
		g.terms = append(g.terms, func(ctx context.Context) (uint64, error) {
			text, _, err := fetch(ctx, "http://"+n.Admin+"/metrics")
			if err != nil {
				return 0, err
			}
			_, after, _ := strings.Cut(string(text), "\npingd_raft_term ")
			term, _, found := strings.Cut(after, "\n")
			if !found {
				return 0, errNoTerm
			}
			return strconv.ParseUint(term, 10, 64)
		})
	}
	return g
}

func etcdTerms(name string, e *thirdparty.Etcd) starvedGroup {
	g := starvedGroup{name: name}
	for _, addr := range e.Endpoints {
		g.terms = append(g.terms, func(ctx context.Context) (uint64, error) {
			req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+addr+"/v3/maintenance/status", strings.NewReader("{}"))
			if err != nil {
				return 0, err
			}
			res, err := http.DefaultClient.Do(req)
			if err != nil {
				return 0, err
			}
			defer res.Body.Close()
			var status struct {
				Term uint64 `json:"raftTerm,string"`
			}
			if err := json.NewDecoder(res.Body).Decode(&status); err != nil || status.Term == 0 {
				return 0, errors.Join(errNoTerm, err)
			}
			return status.Term, nil
		})
	}
	return g
}

func (r *starvedReport) print(env *session) error {
	if env.JSON {
		return writeJSON(env.Stdout, r)
	}
	fmt.Fprintln(env.Stdout, r.Machine)
	if len(r.Faults) > 0 {
		fmt.Fprintln(env.Stdout, "without loops, pingd, one client, INCR every 5ms; gap = longest time without an acknowledged write")
		t := table{Head: []string{"leader is lost by", "gap min", "median", "max ms", "lost writes"}}
		for _, f := range r.Faults {
			t.Add(f.Fault, formatMillis(slices.Min(f.Gaps)), formatMillis(loadgen.Median(f.Gaps)), formatMillis(slices.Max(f.Gaps)), formatCount(f.Lost))
		}
		if err := t.Write(env.Stdout); err != nil {
			return err
		}
	}
	fmt.Fprintln(env.Stdout, r.Note)
	t := table{Head: []string{"system", "elections"}}
	for _, f := range r.Starved {
		t.Add(f.System, formatCount(f.Elections))
	}
	return t.Write(env.Stdout)
}
