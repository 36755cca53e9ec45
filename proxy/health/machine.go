package health

import "time"

// State is the health of a server.
type State uint8

const (
	// New has not passed a check yet, nor failed enough of them to be Down, and gets no
	// traffic.
	New State = iota
	// Up gets traffic.
	Up
	// Refusing passed its checks but then refused several connections in a row or became silent.
	// It gets traffic only if no other server is up, so that failed connections alone never cause
	// an outage.
	Refusing
	// Down failed its checks and gets no traffic.
	Down
)

// String returns the state as shown in the status table.
func (s State) String() string {
	switch s {
	case Up:
		return "UP"
	case Refusing:
		return "REFUSING"
	case Down:
		return "DOWN"
	}
	return "NEW"
}

// Config holds the intervals and thresholds of checks. Zero fields take their defaults.
type Config struct {
	// Interval is the time between checks of a server whose state is stable (default 2s;
	// HAProxy "inter").
	Interval time.Duration
	// FastInterval is used while the state may change (default 500ms or Interval, whichever
	// is less; HAProxy "fastinter").
	FastInterval time.Duration
	// DownInterval is used while the server is down (default Interval; HAProxy
	// "downinter").
	DownInterval time.Duration
	// Timeout is the time limit for a check (default Interval).
	Timeout time.Duration
	// Rise is the number of consecutive passed checks after which a server is up again
	// (default 2).
	Rise int
	// Fall is the number of consecutive failed checks after which a server is down (default
	// 5).
	Fall int
	// Refusals is the number of consecutive failed connections after which a server is
	// Refusing (default 3).
	Refusals int
}

// WithDefaults returns c with its zero fields filled in.
func (c Config) WithDefaults() Config {
	if c.Interval <= 0 {
		c.Interval = 2 * time.Second
	}
	if c.FastInterval <= 0 {
		c.FastInterval = min(500*time.Millisecond, c.Interval)
	}
	if c.DownInterval <= 0 {
		c.DownInterval = c.Interval
	}
	if c.Timeout <= 0 {
		c.Timeout = c.Interval
	}
	if c.Rise <= 0 {
		c.Rise = 2
	}
	if c.Fall <= 0 {
		c.Fall = 5
	}
	if c.Refusals <= 0 {
		c.Refusals = 3
	}
	return c
}

// Override returns c with the non-zero fields of o.
func (c Config) Override(o Config) Config {
	set := func(d *time.Duration, v time.Duration) {
		if v > 0 {
			*d = v
		}
	}
	count := func(n *int, v int) {
		if v > 0 {
			*n = v
		}
	}
	set(&c.Interval, o.Interval)
	set(&c.FastInterval, o.FastInterval)
	set(&c.DownInterval, o.DownInterval)
	set(&c.Timeout, o.Timeout)
	count(&c.Rise, o.Rise)
	count(&c.Fall, o.Fall)
	count(&c.Refusals, o.Refusals)
	return c
}

// Machine holds the state of a server. Create it with NewMachine. It is not safe for
// concurrent use.
type Machine struct {
	cfg      Config
	state    State
	streak   int // consecutive checks that contradict the state
	refusals int
	checked  bool
	unproven bool // it never passed a check: the first one that it passes is enough
}

// NewMachine returns a machine in state New.
func NewMachine(cfg Config) *Machine { return &Machine{cfg: cfg.WithDefaults(), unproven: true} }

// Configure replaces the configuration.
func (m *Machine) Configure(cfg Config) { m.cfg = cfg.WithDefaults() }

// Config returns the configuration with its defaults.
func (m *Machine) Config() Config { return m.cfg }

// State returns the current state.
func (m *Machine) State() State { return m.state }

// Restore sets an unchecked server to Down, because this proxy or another one found it down
// before. It then needs Rise passed checks. Restore reports whether the state changed.
func (m *Machine) Restore() (changed bool) {
	if m.state != New || m.checked {
		return false
	}
	m.set(Down)
	m.unproven = false
	return true
}

// Checked reports whether a check has ended.
func (m *Machine) Checked() bool { return m.checked }

// Check records the result of a check and reports whether the state changed.
func (m *Machine) Check(passed bool) (changed bool) {
	m.checked = true
	if passed {
		m.refusals = 0
	}
	if m.unproven && passed {
		m.unproven = false
		m.set(Up)
		return true
	}
	switch m.state {
	case New, Up:
		return m.count(!passed, m.cfg.Fall, Down)
	case Down:
		return m.count(passed, m.cfg.Rise, Up)
	}
	// In state Refusing both results count: passed checks lead to Up, failed ones to Down.
	if passed {
		m.streak = max(m.streak, 0) + 1
		if m.streak >= m.cfg.Rise {
			m.set(Up)
			return true
		}
		return false
	}
	m.streak = min(m.streak, 0) - 1
	if -m.streak >= m.cfg.Fall {
		m.set(Down)
		return true
	}
	return false
}

// ConnectFailed records a failed connection and reports whether the state changed.
func (m *Machine) ConnectFailed() (changed bool) {
	m.refusals++
	if m.state == Up && m.refusals >= m.cfg.Refusals {
		m.set(Refusing)
		return true
	}
	return false
}

// Silent records that the server has stopped responding to packets, and reports whether the state
// changed.
func (m *Machine) Silent() (changed bool) {
	if m.state != Up {
		return false
	}
	m.set(Refusing)
	return true
}

// Connected records a successful connection: only consecutive failures count.
func (m *Machine) Connected() { m.refusals = 0 }

// Next returns the time until the next check, without jitter.
func (m *Machine) Next() time.Duration {
	switch {
	case m.unproven, m.state == Refusing, m.streak != 0:
		return m.cfg.FastInterval
	case m.state == Down:
		return m.cfg.DownInterval
	}
	return m.cfg.Interval
}

func (m *Machine) count(against bool, limit int, next State) bool {
	if !against {
		m.streak = 0
		return false
	}
	if m.streak++; m.streak >= limit {
		m.set(next)
		return true
	}
	return false
}

func (m *Machine) set(s State) { m.state, m.streak, m.refusals = s, 0, 0 }
