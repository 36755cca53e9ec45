package upstream

import (
	"time"

	"pingd/proxy/health"
)

// Override is an operator's setting for a backend, which takes precedence over the backend's
// description. The zero value changes nothing.
type Override struct {
	// Drain stops new requests to the backend, including those with its sticky cookie.
	// Requests in flight finish.
	Drain bool
	// Weight replaces the backend's weight if Weighted is set.
	Weight   int
	Weighted bool
}

// rampTick is the interval of weight updates during a slow start.
const rampTick = 100 * time.Millisecond

// Override replaces all overrides, by backend name.
func (s *Set) Override(byName map[string]Override) {
	s.mu.Lock()
	s.overrides = byName
	for _, m := range s.members {
		if o := byName[m.name]; o != m.override {
			s.log.Info("backend overridden", "backend", m.name, "drain", o.Drain, "weighted", o.Weighted, "weight", o.Weight)
			m.override = o
			m.drained.Store(o.Drain)
		}
	}
	s.publish()
	s.serveWaiting()
	s.mu.Unlock()
}

// OverrideOf returns the override of a backend.
func (s *Set) OverrideOf(server string) Override {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.overrides[server]
}

// weight returns the backend's weight without the slow start. The caller must hold the Set's mu.
func (s *Server) weight() int {
	switch {
	case s.override.Drain:
		return 0
	case s.override.Weighted:
		return s.override.Weight
	}
	return s.Backend().Weight
}

// publish makes the current members and weights visible to Pickers. During a slow start it
// schedules the next update. The caller must hold s.mu.
func (s *Set) publish() {
	now := time.Now()
	list := &membership{known: s.known, members: s.members, weights: make([]int, len(s.members))}
	ramping := false
	for i, m := range s.members {
		list.weights[i] = m.weight()
		if m.inSlowStart(now) {
			ramping = true
		}
	}
	if ramping {
		// Ramp multiplies a weight by a fixed scale, so that a backend can have a fraction of its
		// weight. It is therefore applied to all members, including those at their full weight.
		for i, m := range s.members {
			upFor, slowStart := now.Sub(m.upSince), orDefault(m.Backend().SlowStart, s.cfg.SlowStart)
			if m.State() != health.Up || m.upSince.IsZero() {
				upFor = slowStart // no slow start, so the full weight
			}
			list.weights[i] = health.Ramp(list.weights[i], upFor, slowStart)
		}
	}
	s.list.Store(list)
	needsGeneralEngine := false
	for _, m := range s.members {
		needsGeneralEngine = needsGeneralEngine || m.Backend().NeedsGeneralEngine()
	}
	s.needsGeneralEngine.Store(needsGeneralEngine)
	if ramping {
		select {
		case s.rampStarted <- struct{}{}:
		default:
		}
	}
}

// inSlowStart reports whether the backend is in its slow start: the time after it has come up
// during which its weight grows to the full value.
func (s *Server) inSlowStart(now time.Time) bool {
	slow := orDefault(s.Backend().SlowStart, s.set.cfg.SlowStart)
	return slow > 0 && !s.upSince.IsZero() && s.State() == health.Up && now.Sub(s.upSince) < slow
}

// markUp starts the slow start of m, which has come up. If no other backend is up, m gets its full
// weight at once.
func (s *Set) markUp(m *Server) {
	s.mu.Lock()
	defer s.mu.Unlock()
	m.upSince = time.Time{}
	for _, other := range s.members {
		if other != m && other.State() == health.Up && other.weight() > 0 {
			m.upSince = time.Now()
		}
	}
	s.publish()
}

// ApplyVotes applies the check results of the other proxies. The function about returns them for a
// backend name. Local backends are exempt, because other proxies may not know them.
func (s *Set) ApplyVotes(about func(server string) health.Votes) {
	s.mu.Lock()
	s.votes = about
	members := s.members
	s.mu.Unlock()
	for _, m := range members {
		m.mu.Lock()
		m.votes = s.votesAbout(m, about)
		m.mu.Unlock()
		m.updateState("the other proxies' checks")
	}
}

// votesAbout returns the other proxies' check results for m. about may be nil.
func (s *Set) votesAbout(m *Server, about func(string) health.Votes) health.Votes {
	if about == nil || m.Backend().Local {
		return health.Votes{}
	}
	return about(m.name)
}

// Restore marks the named backends as down if they have not been checked yet. It carries their
// state over a restart.
func (s *Set) Restore(down map[string]bool) {
	s.mu.Lock()
	s.downBeforeRestart = down
	members := s.members
	s.mu.Unlock()
	for _, m := range members {
		m.restore(down)
	}
}

func (s *Server) restore(down map[string]bool) {
	if !down[s.name] {
		return
	}
	s.mu.Lock()
	changed := s.machine.Restore()
	s.mu.Unlock()
	if changed {
		s.updateState("it was down before")
	}
}

// DownNames returns the names of the backends that this proxy's own checks have found down.
func (s *Set) DownNames() []string {
	var down []string
	for _, m := range s.Servers() {
		m.mu.Lock()
		if m.machine.State() == health.Down {
			down = append(down, m.name)
		}
		m.mu.Unlock()
	}
	return down
}

// Has reports whether there is a backend with that name.
func (s *Set) Has(name string) bool {
	for _, m := range s.list.Load().members {
		if m.name == name {
			return true
		}
	}
	return false
}

// NeedsGeneralEngine reports whether any backend needs more than HTTP/1.1 over TCP, so that package
// perconn can use it but an event loop cannot.
func (s *Set) NeedsGeneralEngine() bool { return s.needsGeneralEngine.Load() }
