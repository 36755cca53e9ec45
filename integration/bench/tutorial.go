//go:build e2e

package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"pingd/integration/testkit/procs"
)

// tutorialCommand compares pingd with the stack of separate programs that it replaces. That stack
// is called "tutorial", because it is configured as the usual tutorials describe.
type tutorialCommand struct {
	Only      []string      `placeholder:"STACK" help:"Measure only these stacks: tutorial, pingd."`
	For       time.Duration `default:"8s" help:"Duration of a round of visits."`
	Clients   []int         `default:"50,1" help:"Numbers of concurrent clients to measure. The targets apply to the first."`
	Rounds    int           `default:"3" help:"Number of rounds of visits for each stack."`
	Faults    []string      `default:"kill-app,pause-master,kill-master,restart-master,add-app" help:"Faults injected under load: kill-app (and restart it), pause-master (4 s), kill-master (until there is a new leader), restart-master (kill -9, restarted after 0.5 s), add-app."`
	DownAfter time.Duration `default:"30s" help:"Sentinel's down-after-milliseconds. The tutorial uses 30 s."`
	Poll      time.Duration `default:"10s" help:"How often confd polls etcd. The tutorial uses 10 s."`
	Tuned     bool          `help:"Run the tutorial's stack without Django's DEBUG and without gunicorn's reload and access log."`
}

var (
	tutorialStacks = []string{"tutorial", "pingd"}
	tutorialFaults = []string{"kill-app", "pause-master", "kill-master", "restart-master", "add-app"}
)

// Validate rejects unknown names and values that are out of range.
func (c *tutorialCommand) Validate() error {
	errs := []error{
		checkNames("only", c.Only, tutorialStacks, "stack"),
		checkNames("faults", c.Faults, tutorialFaults, "fault"),
	}
	if len(c.Clients) == 0 || slices.Min(c.Clients) < 1 || c.For <= 0 || c.Rounds < 1 || c.DownAfter <= 0 || c.Poll <= 0 {
		errs = append(errs, errors.New("--clients, --for, --rounds, --down-after and --poll must be positive"))
	}
	return errors.Join(errs...)
}

// tutorialReport is the result of tutorial.
type tutorialReport struct {
	Machine machine          `json:"machine"`
	Notes   []string         `json:"notes"`
	Visits  []stackVisits    `json:"visits"`
	Sizes   []stackSize      `json:"sizes"`
	Faults  []stackFault     `json:"faults"`
	Targets []tutorialTarget `json:"targets,omitempty"` // only if both stacks were measured
}

// Run measures both stacks and prints the report. It returns errLost if pingd lost a visit.
func (c *tutorialCommand) Run(ctx context.Context, env *session) error {
	return env.WithLab(func(lab *procs.Lab) (err error) {
		_, m, err := env.Inspect(lab)
		if err != nil {
			return err
		}
		report := &tutorialReport{Machine: m, Notes: c.notes()}
		stacks, stop, err := c.start(ctx, env, lab)
		defer func() { err = errors.Join(err, stop()) }()
		if err != nil {
			return err
		}
		if err := c.measure(ctx, env, stacks, report); err != nil {
			return err
		}
		report.compareTargets()
		if err := report.print(env); err != nil {
			return err
		}
		for _, f := range report.Faults {
			if f.Stack == "pingd" && f.Lost > 0 {
				return fmt.Errorf("%w: %d by pingd", errLost, f.Lost)
			}
		}
		return nil
	})
}

func (c *tutorialCommand) notes() []string {
	settings := "as written"
	if c.Tuned {
		settings = "tuned (no DEBUG, reload or access log)"
	}
	return []string{
		fmt.Sprintf("tutorial: HAProxy, 3 gunicorn + Django %s, Redis master and 2 replicas, 3 Sentinels (down-after %s), etcd, confd every %s; pingd: 1 proxy, 3 counters, 3 stores", settings, c.DownAfter, c.Poll),
		"rounds of visits: the tutorial's own view (INCR, then GET); faults: INCR's own reply, 20 clients, 10 ms between a client's visits; both without their monitors",
	}
}

// measure runs all measurements. While one stack is measured, the other is paused.
func (c *tutorialCommand) measure(ctx context.Context, env *session, stacks []*stack, report *tutorialReport) error {
	for _, s := range stacks {
		if err := s.RunAlone(stacks); err != nil {
			return err
		}
		size, err := s.ColdStart(ctx)
		if err != nil {
			return fmt.Errorf("cold start of %s: %w", s.Name, err)
		}
		env.Log.Info("cold start", "stack", s.Name, "first_answer_s", size.FirstResponse, "processes", size.Processes, "memory_mib", size.Memory)
		report.Sizes = append(report.Sizes, size)
	}
	if err := c.measureVisits(ctx, env, stacks, report); err != nil {
		return err
	}
	for i, s := range stacks {
		f, err := s.Footprint()
		if err != nil {
			return err
		}
		report.Sizes[i].MemoryAfterLoad = mebibytes(f.Memory)
	}
	for _, s := range stacks {
		if err := s.RunAlone(stacks); err != nil {
			return err
		}
		if err := sleep(ctx, s.ResumeDelay); err != nil {
			return err
		}
		for _, fault := range c.Faults {
			f, err := s.MeasureFault(ctx, fault)
			if err != nil {
				return fmt.Errorf("%s of %s: %w", fault, s.Name, err)
			}
			env.Log.Info("fault", "stack", s.Name, "fault", fault, "gap_s", f.Gap, "acked", f.Acked, "lost", f.Lost, "errors", f.Errors, "joined_s", f.Joined)
			report.Faults = append(report.Faults, f)
		}
	}
	return nil
}

// measureVisits runs the rounds of visits, alternating between the stacks.
func (c *tutorialCommand) measureVisits(ctx context.Context, env *session, stacks []*stack, report *tutorialReport) error {
	for _, clients := range c.Clients {
		all := make([][]stackVisits, len(stacks))
		for r := range c.Rounds {
			for i, s := range stacks {
				if err := s.RunAlone(stacks); err != nil {
					return err
				}
				f, err := s.MeasureVisits(ctx, clients, c.For)
				if err != nil {
					return fmt.Errorf("visit %s: %w", s.Name, err)
				}
				env.Log.Info("round", "stack", s.Name, "clients", clients, "round", r+1, "visits/s", formatRate(f.Rate), "cpu_ms", f.CPU)
				all[i] = append(all[i], f)
			}
		}
		for i := range stacks {
			report.Visits = append(report.Visits, medianVisits(all[i]))
		}
	}
	return nil
}
