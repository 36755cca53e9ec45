//go:build e2e

package e2e

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/integration/testkit/procs"
)

// serviceHost is a machine of a LAN that runs systemd and has pingd's package installed.
type serviceHost struct {
	systemdMachine                // runs shell scripts under that systemd
	lan            *procs.Machine // the machine's place in the network
}

// newServiceHost boots systemd on a machine of a LAN and installs a package, which must be in packagesDir.
// Add all machines to the LAN first, so that this one knows their names.
func newServiceHost(t *testing.T, on *procs.Machine, deb string) serviceHost {
	t.Helper()
	h := serviceHost{lan: on}
	h.systemdMachine = bootSystemd(t, packagesDir(t), func(args []string) (*procs.Process, error) {
		return on.Start(testkit.Context(t), "systemd", "unshare '"+strings.Join(args, "' '")+"'")
	})
	h.run("rm -f /etc/hosts /etc/resolv.conf")
	h.writeFile("/etc/hosts", on.ReadFile("/etc/hosts"))
	// The disk is in memory, so the store reserves no space. The election timeout is raised because
	// the test machine is busy.
	h.writeFile("/etc/systemd/system/pingd.service.d/test.conf", "[Service]\nEnvironment=PINGD_STORE_RESERVE=0 PINGD_ELECTION_TIMEOUT=500ms\n")
	h.run(dpkg + "-i /mnt/" + deb)
	return h
}

// writeFile writes a text that ends with a newline.
func (h serviceHost) writeFile(path, text string) {
	h.t.Helper()
	h.run(fmt.Sprintf("mkdir -p $(dirname %[1]s); cat >%[1]s <<'END'\n%sEND", path, text))
}

// workload repeats steps in the background and collects their errors.
type workload struct {
	t      *testing.T
	ctx    context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup
	steps  map[string]*atomic.Int64 // how often each step has succeeded

	mu       sync.Mutex
	failures []error
	slowest  time.Duration
	visits   map[int64]bool // the numbers that clients have received
}

func newWorkload(t *testing.T) *workload {
	w := &workload{t: t, steps: map[string]*atomic.Int64{}, visits: map[int64]bool{}}
	w.ctx, w.cancel = context.WithCancel(context.Background())
	t.Cleanup(func() { w.cancel(); w.wg.Wait() })
	return w
}

// errNotAcknowledged is returned by a step that may fail. It counts neither as progress nor as a failure.
var errNotAcknowledged = errors.New("not acknowledged")

// repeat runs a step again and again, with a pause that leaves CPU time to the other tests.
func (w *workload) repeat(name string, pause time.Duration, step func(context.Context) error) {
	succeeded := new(atomic.Int64)
	w.steps[name] = succeeded
	w.wg.Go(func() {
		for w.ctx.Err() == nil {
			began := time.Now()
			ctx, cancel := context.WithTimeout(w.t.Context(), testkit.Patience)
			err := step(ctx)
			cancel()
			w.mu.Lock()
			if err == nil {
				succeeded.Add(1)
				w.slowest = max(w.slowest, time.Since(began))
			} else if !errors.Is(err, errNotAcknowledged) {
				w.failures = append(w.failures, fmt.Errorf("%s at %s: %w", name, began.Format("15:04:05.000"), err))
			}
			w.mu.Unlock()
			select {
			case <-time.After(pause):
			case <-w.ctx.Done():
			}
		}
	})
}

// visit returns a step that makes one visit. The step fails if it receives a number that was
// received before.
func (w *workload) visit(transport http.RoundTripper, url string) func(context.Context) error {
	return func(ctx context.Context) error {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
		if err != nil {
			return err
		}
		resp, err := transport.RoundTrip(req)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		body, err := io.ReadAll(resp.Body)
		number, parseErr := strconv.ParseInt(strings.TrimSpace(string(body)), 10, 64)
		if err != nil || parseErr != nil || resp.StatusCode != http.StatusOK {
			return errors.Join(fmt.Errorf("%s: %q", resp.Status, body), err)
		}
		w.mu.Lock()
		defer w.mu.Unlock()
		if w.visits[number] {
			return fmt.Errorf("the number %d was received twice", number)
		}
		w.visits[number] = true
		return nil
	}
}

// check waits until every step has succeeded again, and fails the test if any step has failed. It
// waits for two successes, because the first may have begun before the call. after describes the
// preceding event for the messages.
func (w *workload) check(after string) {
	w.t.Helper()
	failed := func() error {
		w.mu.Lock()
		defer w.mu.Unlock()
		return errors.Join(w.failures[:min(len(w.failures), 10)]...)
	}
	for name, succeeded := range w.steps {
		before := succeeded.Load()
		testkit.Eventually(w.t, name+" after "+after, func() bool { return succeeded.Load() > before+1 || failed() != nil })
	}
	if err := failed(); err != nil {
		w.t.Fatalf("after %s:\n%v", after, err)
	}
}

// stop checks the workload and ends it.
func (w *workload) stop(after string) {
	w.t.Helper()
	w.check(after)
	w.cancel()
	w.wg.Wait()
	w.t.Logf("%s: %d visits; the slowest step took %v", after, len(w.visits), w.slowest.Round(time.Millisecond))
}
