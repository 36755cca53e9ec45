package proxy

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"pingd/integration/testkit"
)

// A backend with a mistyped address counts as down, and the proxy reports that it is not ready.
func TestUnreachableBackendIsDown(t *testing.T) {
	simulate(t, func(t *testing.T) {
		p := runProxy(t, Config{
			Source: Static([]Backend{{Name: "a", Addr: testkit.Addr(t), Weight: 1}}), // nothing listens there
			Checks: Checks{Interval: time.Second, Fall: 2},
		})
		time.Sleep(time.Second) // the second check is due by then
		synctest.Wait()
		if s := p.Status().(Status); len(s.Backends) != 1 || s.Backends[0].State != "DOWN" {
			t.Errorf("after two failed checks: %+v", s.Backends)
		}
		if err := p.Ready(); err == nil || errors.Is(err, errNoServers) {
			t.Errorf("with a dead backend: %v", err)
		}
	})
}

// The proxy is ready only while a backend can take requests, unless ReadyWithoutServers is set.
func TestReady(t *testing.T) {
	simulate(t, func(t *testing.T) {
		if err := runProxy(t, Config{Source: Static(nil)}).Ready(); !errors.Is(err, errNoServers) {
			t.Errorf("without backends: %v", err)
		}
		if err := runProxy(t, Config{Source: Static(nil), ReadyWithoutServers: true}).Ready(); err != nil {
			t.Errorf("with ReadyWithoutServers: %v", err)
		}
		p, _ := runWithTwoBackends(t, Config{})
		if err := p.Ready(); err != nil {
			t.Error(err)
		}
		for _, name := range []string{"a", "b"} {
			if err := p.Act(t.Context(), Action{Server: name, Do: "drain"}); err != nil {
				t.Fatal(err)
			}
		}
		if p.Ready() == nil {
			t.Error("ready while all are drained")
		}
	})
}
