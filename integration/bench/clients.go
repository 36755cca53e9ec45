//go:build e2e

package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	libraries "pingd/integration/clients"
	"pingd/integration/testkit/procs"
)

// clientsCommand compares how client libraries experience a failover of pingd and of Redis.
type clientsCommand struct {
	Only      []string      `placeholder:"SYSTEM" help:"Measure only these systems: pingd, redis-sentinel."`
	Libraries []string      `placeholder:"LIBRARY" help:"Measure only these libraries: go-redis, rueidis, redigo, redis-py, ioredis, node-redis, ioredis-5, node-redis-5 (default: the first six)."`
	Faults    []string      `default:"failover,kill" help:"Faults to inject at the leader: failover (SENTINEL FAILOVER), kill (SIGKILL, restarted later)."`
	Rounds    int           `default:"5" help:"Number of rounds for each fault and system."`
	Patience  time.Duration `default:"15s" help:"How long to wait after a kill for the libraries to resume writing before the node is restarted."`
	DownAfter time.Duration `default:"1s" help:"Sentinel's down-after-milliseconds."`
}

// The values of --faults.
const (
	faultFailover = "failover"
	faultKill     = "kill"
)

var (
	clientsFaults = []string{faultFailover, faultKill}
	libraryNames  = append(libraries.Names(), "ioredis-5", "node-redis-5")
)

// Validate rejects unknown names and values that are out of range.
func (c *clientsCommand) Validate() error {
	errs := []error{
		checkNames("only", c.Only, clientsSystemNames, "system"),
		checkNames("libraries", c.Libraries, libraryNames, "library"),
		checkNames("faults", c.Faults, clientsFaults, "fault"),
	}
	if c.Rounds < 1 || c.Patience <= 0 || c.DownAfter <= 0 {
		errs = append(errs, fmt.Errorf("--rounds=%d, --patience=%s and --down-after=%s must be positive", c.Rounds, c.Patience, c.DownAfter))
	}
	return errors.Join(errs...)
}

// checkNames returns an error for each value of a flag that is not in names. The noun what
// describes the values in the message.
func checkNames(flag string, given, names []string, what string) error {
	var errs []error
	for _, name := range given {
		if !slices.Contains(names, name) {
			errs = append(errs, fmt.Errorf("--%s=%s: unknown %s\nhint: one or more of %s", flag, name, what, strings.Join(names, ",")))
		}
	}
	return errors.Join(errs...)
}

// clientsReport is the result of clients.
type clientsReport struct {
	Machine machine          `json:"machine"`
	Notes   []string         `json:"notes"`
	Results []*clientsResult `json:"figures"`
	Ratios  []clientsRatio   `json:"ratios"`
}

// Run prepares the libraries, starts the systems, injects the faults and prints the report. It
// returns errLost if pingd lost a write.
func (c *clientsCommand) Run(ctx context.Context, env *session) error {
	return env.WithLab(func(lab *procs.Lab) error {
		_, m, err := env.Inspect(lab)
		if err != nil {
			return err
		}
		report := &clientsReport{Machine: m, Notes: []string{
			fmt.Sprintf("all libraries run concurrently, and each sends an INCR every 20 ms through its Sentinel client; Sentinel's down-after %s; rounds: %d", c.DownAfter, c.Rounds),
			"missing: acknowledged but not in the final value; unacked: in the final value but not acknowledged",
			"gap: longest time without an acknowledged write; safe after: time from the fault until writes resumed and no more were lost",
		}}
		libs, err := c.prepareLibraries(ctx, env, lab, report)
		if err != nil {
			return err
		}
		systems, err := c.start(ctx, env, lab)
		if err != nil {
			return err
		}
		if err := c.measure(ctx, env, libs, systems, report); err != nil {
			return err
		}
		if err := report.print(env); err != nil {
			return err
		}
		if lost := report.totalMissing(clientsPingd); lost > 0 {
			return fmt.Errorf("%w: %d by pingd", errLost, lost)
		}
		return nil
	})
}

// prepareLibraries prepares the libraries that this machine can run. For each skipped library it
// adds a note to the report that says what must be installed.
func (c *clientsCommand) prepareLibraries(ctx context.Context, env *session, lab *procs.Lab, report *clientsReport) ([]*libraries.Library, error) {
	dir, err := lab.Dir("libraries")
	if err != nil {
		return nil, err
	}
	names := c.Libraries
	if len(names) == 0 {
		names = libraries.Names()
	}
	var libs []*libraries.Library
	var missing []string
	for _, name := range names {
		env.Log.Info("preparing", "library", name)
		l, err := libraries.Find(ctx, dir, name)
		switch {
		case err == nil:
			libs = append(libs, l)
		case errors.Is(err, libraries.ErrMissing):
			env.Log.Warn("skipped", "library", name, "why", err)
			missing = append(missing, "skipped: "+err.Error())
		default:
			return nil, fmt.Errorf("prepare %s: %w", name, err)
		}
	}
	report.Notes = append(report.Notes, missing...)
	if len(libs) == 0 {
		return nil, fmt.Errorf("measure: %w", errors.Join(errNoLibrary, errors.New(strings.Join(missing, "\n"))))
	}
	return libs, nil
}

var errNoLibrary = errors.New("no client library can run here")

// measure runs all rounds. The order of the systems is reversed in every other round.
func (c *clientsCommand) measure(ctx context.Context, env *session, libs []*libraries.Library, systems []*clientsSystem, report *clientsReport) error {
	for round := range c.Rounds {
		for _, fault := range c.Faults {
			order := slices.Clone(systems)
			if round%2 == 1 {
				slices.Reverse(order)
			}
			for _, s := range order {
				env.Log.Info("round", "round", round+1, "fault", fault, "system", s.name)
				runs, err := c.runRound(ctx, s, libs, fault, round)
				if err != nil {
					return fmt.Errorf("%s of %s, round %d: %w", fault, s.name, round+1, err)
				}
				for i, l := range libs {
					env.Log.Info("result", "library", l.Name, "acked", runs[i].Acked, "missing", runs[i].Missing, "gap", runs[i].gap, "again", runs[i].safeAfter)
					report.resultFor(fault, l, s.name).add(runs[i])
				}
			}
		}
	}
	report.computeRatios()
	return nil
}
