//go:build e2e

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"pingd/integration/loadgen"
	"pingd/integration/testkit/procs"
	"pingd/integration/testkit/thirdparty"
)

// visitTimeout is how long a client waits for the response to a visit.
const visitTimeout = 5 * time.Second

// errNoVisitYet means that a new application has not served a visit.
var errNoVisitYet = errors.New("no visit yet")

// stack is a complete web stack that counts visits: a proxy, applications and a replicated store.
// It is either pingd or the separate programs that the usual tutorials combine.
type stack struct {
	Name        string        // the name in the report
	ResumeDelay time.Duration // how long after being resumed the stack reacts to faults normally
	url         string        // the page that counts visits; in the tutorial it sends INCR, then GET
	exactURL    string        // a page that responds with the result of the visit's own INCR
	processes   func() []*procs.Process
	leader      func(ctx context.Context) (*procs.Process, error)
	app         func() *procs.Process           // returns the application that faults strike
	waitHealthy func(ctx context.Context) error // waits until it has recovered from the last fault
	// addApp starts an application and registers it. hasServed returns nil once the application has
	// served a visit.
	addApp func(ctx context.Context) (registered time.Time, hasServed func(context.Context) error, err error)

	paused bool // RunAlone has paused the processes
}

// sentinelTilt is the duration of the TILT mode, in which a Sentinel takes no action after it was
// paused, plus a margin.
const sentinelTilt = 32 * time.Second

// tutorialStack is the tutorial's stack of separate programs.
func tutorialStack(t *thirdparty.Tutorial) *stack {
	url := "http://" + t.Addr + "/"
	return &stack{
		Name: "tutorial", url: url, exactURL: url + "own", processes: t.Processes, leader: t.Master,
		app:         func() *procs.Process { return t.Apps[0] },
		waitHealthy: t.Redis.WaitHealthy, ResumeDelay: sentinelTilt,
		addApp: func(ctx context.Context) (time.Time, func(context.Context) error, error) {
			name, at, err := t.AddApp(ctx)
			return at, func(ctx context.Context) error {
				_, header, err := fetch(ctx, url+"own")
				if err == nil && header.Get("X-Server") != name {
					err = errNoVisitYet
				}
				return err
			}, err
		},
	}
}

// pingdStack is a pingd cluster that is reached through its first proxy.
func pingdStack(c *procs.Cluster) *stack {
	url := "http://" + c.Proxies[0].HTTP + "/"
	return &stack{
		Name: "pingd", url: url, exactURL: url,
		processes: func() (all []*procs.Process) {
			for _, n := range c.Nodes() {
				all = append(all, n.Process)
			}
			return all
		},
		leader: func(ctx context.Context) (*procs.Process, error) {
			n, err := c.WaitLeader(ctx)
			if err != nil {
				return nil, err
			}
			return n.Process, nil
		},
		app: func() *procs.Process { return c.Counters[0].Process },
		waitHealthy: func(ctx context.Context) error {
			_, err := c.WaitHealthy(ctx)
			return err
		},
		addApp: func(ctx context.Context) (at time.Time, hasServed func(context.Context) error, err error) {
			n, err := c.AddCounter(ctx)
			if err != nil {
				return at, nil, err
			}
			// The counter registers itself as soon as it listens.
			if err := n.WaitReady(ctx, procs.Listens(n.HTTP)); err != nil {
				return at, nil, err
			}
			return time.Now(), func(ctx context.Context) error {
				body, _, err := fetch(ctx, "http://"+n.Admin+"/status")
				if err != nil {
					return err
				}
				var status struct {
					Roles struct{ Counter struct{ Visits int64 } }
				}
				if err := json.Unmarshal(body, &status); err != nil {
					return fmt.Errorf("read status: %w", err)
				}
				if status.Roles.Counter.Visits == 0 {
					return errNoVisitYet
				}
				return nil
			}, nil
		},
	}
}

// fetch sends a GET request over a new connection.
func fetch(ctx context.Context, url string) ([]byte, http.Header, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, nil, fmt.Errorf("fetch %s: %w", url, err)
	}
	req.Close = true
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, nil, err
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	return body, res.Header, err
}

// RunAlone resumes this stack and pauses the others, because even an idle stack uses CPU time. The
// stack reacts to faults normally only after ResumeDelay.
func (s *stack) RunAlone(all []*stack) error {
	for _, other := range all {
		if other == s || other.paused {
			continue
		}
		for _, p := range other.processes() {
			if err := p.Pause(); err != nil {
				return err
			}
		}
		other.paused = true
	}
	if !s.paused {
		return nil
	}
	for _, p := range s.processes() {
		if err := p.Resume(); err != nil {
			return err
		}
	}
	s.paused = false
	return nil
}

func (s *stack) cpuTime() (sum time.Duration, err error) {
	for _, p := range s.processes() {
		u, err := p.Usage()
		if err != nil {
			return 0, err
		}
		sum += u.CPU()
	}
	return sum, nil
}

// Footprint sums the memory and the number of processes, including child processes, of the stack.
func (s *stack) Footprint() (sum procs.Footprint, err error) {
	for _, p := range s.processes() {
		f, err := p.Footprint()
		if err != nil {
			return sum, err
		}
		sum.Processes += f.Processes
		sum.Memory += f.Memory
	}
	return sum, nil
}

// ColdStart kills all processes, restarts them at once, and measures the time to the first response
// and the memory use.
func (s *stack) ColdStart(ctx context.Context) (size stackSize, err error) {
	all := s.processes()
	for _, p := range all {
		if err := p.Kill(); err != nil {
			return size, err
		}
	}
	began := time.Now()
	for _, p := range all {
		if err := p.Restart(ctx); err != nil {
			return size, err
		}
	}
	err = withTimeout(ctx, startTimeout, func(ctx context.Context) error {
		_, _, err := loadgen.VisitOnce(ctx, s.url, visitTimeout)
		return err
	})
	if err != nil {
		return size, err
	}
	firstResponse := time.Since(began).Seconds()
	if err := withTimeout(ctx, stackRecoveryTimeout, s.waitHealthy); err != nil {
		return size, err
	}
	f, err := s.Footprint()
	return stackSize{Stack: s.Name, Processes: f.Processes, Memory: mebibytes(f.Memory), FirstResponse: firstResponse}, err
}

// mebibytes converts bytes to MiB.
func mebibytes(bytes int64) float64 { return float64(bytes) / (1 << 20) }
