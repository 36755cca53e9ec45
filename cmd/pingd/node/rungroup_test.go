package node

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"pingd/integration/testkit"
)

// journal records when components have stopped, as "name@time since the journal's start".
type journal struct {
	began time.Time

	mu    sync.Mutex
	lines []string
}

func newJournal() *journal { return &journal{began: time.Now()} }

func (j *journal) add(what string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.lines = append(j.lines, what+"@"+time.Since(j.began).String())
}

func (j *journal) String() string {
	j.mu.Lock()
	defer j.mu.Unlock()
	return strings.Join(j.lines, " ")
}

// component returns a component that takes the time stopping to stop, adds its name to the journal
// and returns err.
func (j *journal) component(name string, stopping time.Duration, err error) component {
	return component{name: name, run: func(ctx context.Context) error {
		<-ctx.Done()
		<-time.After(stopping) // fake time that stands for draining
		j.add(name)
		return err
	}}
}

// Each component stops only after the components that were started later have stopped.
func TestGroupStopsInReverseOrder(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		j := newJournal()
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)
		go func() {
			done <- runGroup(ctx, groupConfig{stopping: func() { j.add("stopping") }},
				j.component("store", time.Second, nil), j.component("counter", 2*time.Second, nil), j.component("proxy", 3*time.Second, nil))
		}()
		<-time.After(10 * time.Second)
		cancel()
		if err := <-done; err != nil {
			t.Errorf("got %v", err)
		}
		if got, want := j.String(), "stopping@10s proxy@13s counter@15s store@16s"; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	})
}

func TestGroupStoppedBeforeItStarts(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		cancel() // each component must still run and stop once
		ran := map[string]int{}
		var mu sync.Mutex
		newComponent := func(name string) component {
			return component{name: name, run: func(ctx context.Context) error {
				mu.Lock()
				ran[name]++
				mu.Unlock()
				<-ctx.Done()
				return nil
			}}
		}
		if err := runGroup(ctx, groupConfig{}, newComponent("a"), newComponent("b")); err != nil {
			t.Errorf("got %v", err)
		}
		if ran["a"] != 1 || ran["b"] != 1 {
			t.Errorf("got %v", ran)
		}
	})
}

var errBroken = errors.New("disk is gone")

func TestFirstFailureStopsTheGroup(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		j := newJournal()
		failing := component{name: "store", run: func(context.Context) error {
			<-time.After(time.Second)
			return errBroken
		}}
		err := runGroup(t.Context(), groupConfig{}, failing, j.component("counter", 0, nil), j.component("proxy", time.Second, nil))
		if !errors.Is(err, errBroken) || err.Error() != "store: disk is gone" {
			t.Errorf("got %v", err)
		}
		if got, want := j.String(), "proxy@2s counter@2s"; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	})
}

func TestComponentThatEndsByItselfIsAFailure(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		err := runGroup(t.Context(), groupConfig{}, newJournal().component("a", 0, nil), component{name: "b", run: func(context.Context) error { return nil }})
		if err == nil || err.Error() != "b: stopped unexpectedly" {
			t.Errorf("got %v", err)
		}
	})
}

func TestErrorsWhileStoppingNameTheComponent(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		j := newJournal()
		err := runGroup(ctx, groupConfig{}, j.component("store", 0, errBroken), j.component("proxy", 0, nil), j.component("counter", 0, errors.New("stuck")))
		if !errors.Is(err, errBroken) || err.Error() != "stop store: disk is gone\nstop counter: stuck" {
			t.Errorf("got %v", err)
		}
	})
}

func TestComponentThatHangsLeavesTimeForTheOthers(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		j := newJournal()
		ctx, cancel := context.WithCancel(t.Context())
		release := make(chan struct{})
		hangs := component{name: "proxy", run: func(context.Context) error { <-release; return nil }}
		done := make(chan error, 1)
		go func() {
			done <- runGroup(ctx, groupConfig{timeout: 20 * time.Second}, j.component("store", time.Second, nil), j.component("counter", time.Second, nil), hangs)
		}()
		cancel()
		err := <-done
		if !errors.Is(err, errStopTimeout) || !strings.Contains(err.Error(), "proxy: did not stop in time (20s)") {
			t.Errorf("got %v", err)
		}
		// The component gets 20 s minus 2 s for each of the other two, which then stop in turn.
		if got, want := j.String(), "counter@17s store@18s"; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
		if took := time.Since(j.began); took != 20*time.Second {
			t.Errorf("stopped after %v, want the full timeout", took)
		}
		close(release)
		synctest.Wait()
	})
}

// The proxy takes 29 s of the default timeout of 30 s. The group stops waiting for it after 28 s
// and stops the store, but reports no error, because the proxy still finishes in time.
func TestSlowComponentWithinTheLimitIsNoFailure(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		j := newJournal()
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if err := runGroup(ctx, groupConfig{}, j.component("store", 0, nil), j.component("proxy", 29*time.Second, nil)); err != nil {
			t.Errorf("got %v", err)
		}
		if got, want := j.String(), "store@28s proxy@29s"; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	})
}

func TestEmptyGroupWaitsForItsContext(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := runGroup(ctx, groupConfig{}); err != nil || ctx.Err() == nil {
			t.Errorf("got %v with the context's %v", err, ctx.Err())
		}
	})
}
