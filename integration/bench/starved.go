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

// starvedCommand first measures how soon a lost leader is replaced. It then overloads the CPU and
// counts spurious elections, which no fault has caused.
type starvedCommand struct {
	Loops  int           `default:"24" help:"Number of busy loops that compete with the clusters for the CPU."`
	Nice   int           `default:"0" help:"Niceness of the loops."`
	For    time.Duration `default:"20s" help:"How long the loops run."`
	Rounds int           `default:"4" help:"Number of rounds of each fault before the loops start (0 for none)."`
}

// Validate rejects values that are out of range.
func (c *starvedCommand) Validate() error {
	if c.Loops < 0 || c.For <= 0 || c.Rounds < 0 {
		return fmt.Errorf("--loops=%d, --for=%s and --rounds=%d must not be negative", c.Loops, c.For, c.Rounds)
	}
	return nil
}

// starvedGroup is a cluster whose elections are counted. Each election increments the Raft term.
type starvedGroup struct {
	name  string
	terms []func(ctx context.Context) (uint64, error) // one function per node
}

// starvedResult is the number of elections in one cluster while the loops ran.
type starvedResult struct {
	System    string `json:"system"`
	Elections uint64 `json:"elections"`
}

// starvedReport is the result of starved.
type starvedReport struct {
	Machine machine          `json:"machine"`
	Note    string           `json:"note"`
	Starved []starvedResult  `json:"starved"`
	Faults  []failoverResult `json:"calm"`
}

// Run measures failovers, then runs the loops, and prints the report.
func (c *starvedCommand) Run(ctx context.Context, env *session) error {
	return env.WithLab(func(lab *procs.Lab) error {
		_, m, err := env.Inspect(lab)
		if err != nil {
			return err
		}
		report := &starvedReport{Machine: m, Note: fmt.Sprintf("three nodes each, with %d busy loops of niceness %d for %s", c.Loops, c.Nice, c.For)}
		idle, err := env.StartCluster(ctx, lab, procs.ClusterConfig{Stores: 3, Prefix: "idle-"})
		if err != nil {
			return err
		}
		// Measure failovers first, because pingd raises its election timeout for a while after the
		// CPU was overloaded.
		//
		// Reuse "bench failover", with one client that writes every 5 ms and gives up on a node
		// after 100 ms.
		faults := failoverCommand{Every: 5 * time.Millisecond, Try: 100 * time.Millisecond, PauseFor: 2 * time.Second, Rounds: c.Rounds}
		for _, fault := range []string{"kill", "pause"} {
			if c.Rounds == 0 {
				break
			}
			results, err := faults.measure(ctx, env, []leaderGroup{pingdGroup(idle)}, fault)
			if err != nil {
				return err
			}
			report.Faults = append(report.Faults, results...)
		}
		if err := c.countElections(ctx, env, lab, idle, report); err != nil {
			return err
		}
		return report.print(env)
	})
}

// countElections counts the elections in each cluster while the loops run.
func (c *starvedCommand) countElections(ctx context.Context, env *session, lab *procs.Lab, idle *procs.Cluster, report *starvedReport) error {
	busy, err := env.StartCluster(ctx, lab, procs.ClusterConfig{Stores: 3, Prefix: "busy-"})
	if err != nil {
		return err
	}
	starting, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	etcd, err := thirdparty.StartEtcd(starting, lab, "etcd", 3)
	if err != nil {
		return err
	}
	if _, err := busy.WaitHealthy(starting); err != nil {
		return err
	}
	groups := []starvedGroup{pingdTerms("pingd, idle", idle), pingdTerms(fmt.Sprintf("pingd, %d clients write", starvedWriters), busy), etcdTerms("etcd, idle", etcd)}
	before, err := readTerms(ctx, groups)
	if err != nil {
		return err
	}
	loops, err := startLoops(ctx, lab, c.Loops, c.Nice)
	if err != nil {
		return err
	}
	env.Log.Info("running busy loops", "loops", c.Loops, "for", c.For)
	if err := writeFor(ctx, busy, c.For); err != nil {
		return err
	}
	for _, l := range loops {
		if err := l.Kill(); err != nil {
			return err
		}
	}
	after, err := readTerms(ctx, groups)
	if err != nil {
		return err
	}
	for i, g := range groups {
		report.Starved = append(report.Starved, starvedResult{System: g.name, Elections: after[i] - before[i]})
	}
	return nil
}

// starvedWriters is the number of clients of the busy cluster.
const starvedWriters = 4

// writeFor runs starvedWriters clients for d. Each client writes to its own key without pipelining.
func writeFor(ctx context.Context, cluster *procs.Cluster, d time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	results := make(chan error, starvedWriters)
	for i := range starvedWriters {
		w := loadgen.Writer{Key: fmt.Sprint("bench:starved", i), Try: time.Second, Locate: loadgen.InTurn(cluster.RedisAddrs())}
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

// readTerms returns the highest Raft term of each group.
func readTerms(ctx context.Context, groups []starvedGroup) ([]uint64, error) {
	terms := make([]uint64, len(groups))
	for i, g := range groups {
		for _, term := range g.terms {
			if err := testkit.Poll(ctx, func(ctx context.Context) error {
				n, err := term(ctx)
				terms[i] = max(terms[i], n)
				return err
			}); err != nil {
				return nil, fmt.Errorf("term of %s: %w", g.name, err)
			}
		}
	}
	return terms, nil
}

var errNoTerm = errors.New("no term in the response")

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
		t := table{Header: []string{"fault", "gap min", "median", "max ms", "lost writes"}}
		for _, f := range r.Faults {
			t.Add(f.Fault, formatMillis(slices.Min(f.Gaps)), formatMillis(loadgen.Median(f.Gaps)), formatMillis(slices.Max(f.Gaps)), formatCount(f.Lost))
		}
		if err := t.Write(env.Stdout); err != nil {
			return err
		}
	}
	fmt.Fprintln(env.Stdout, r.Note)
	t := table{Header: []string{"system", "elections"}}
	for _, f := range r.Starved {
		t.Add(f.System, formatCount(f.Elections))
	}
	return t.Write(env.Stdout)
}
