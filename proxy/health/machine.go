package health

import "time"

// State is the health of a backend. The package comment has the transitions.
type State uint8

const (
	// New means that the backend has neither passed a check nor failed enough checks to be Down. It
	// gets no traffic.
	New State = iota
	// Up means that the backend gets traffic.
	Up
	// Refusing means that the backend passed its checks, but then refused several connections in a
	// row or went silent. It gets traffic only if no other backend is up, so that failed
	// connections alone never cause an outage.
	Refusing
	// Down means that the backend has failed its checks. It gets no traffic.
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
	// Interval is the time between checks of a backend whose state is stable (default 2s;
	// HAProxy "inter").
	Interval time.Duration
	// FastInterval is used while the state may change (default 500ms or Interval, whichever
	// is less; HAProxy "fastinter").
	FastInterval time.Duration
	// DownInterval is used while the backend is down (default Interval; HAProxy
	// "downinter").
	DownInterval time.Duration
	// Timeout limits the duration of one check (default Interval).
	Timeout time.Duration
	// Rise is the number of consecutive passed checks after which a backend is up again
	// (default 2).
	Rise int
	// Fall is the number of consecutive failed checks after which a backend is down (default
	// 5).
	Fall int
	// Refusals is the number of consecutive failed connections after which a backend is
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

// Machine holds the health state of one backend. Create it with NewMachine. It is not safe for
// concurrent use.
type Machine struct {
	cfg   Config
	state State
	// streak counts consecutive checks that contradict the state. In the state Refusing it is
	// positive for passed checks and negative for failed checks.
	streak   int
	refusals int  // consecutive failed connections
	checked  bool // at least one check has finished
	unproven bool // no check has passed yet, so the first pass makes the backend Up
}

// NewMachine returns a machine in state New.
func NewMachine(cfg Config) *Machine { return &Machine{cfg: cfg.WithDefaults(), unproven: true} }

// Configure replaces the configuration.
func (m *Machine) Configure(cfg Config) { m.cfg = cfg.WithDefaults() }

// Config returns the configuration with its defaults.
func (m *Machine) Config() Config { return m.cfg }

// State returns the current state.
func (m *Machine) State() State { return m.state }

// Restore marks an unchecked backend as Down, because this proxy or another has found it down
// before. The backend then needs Rise passed checks. Restore reports whether the state changed.
func (m *Machine) Restore() (changed bool) {
	if m.state != New || m.checked {
		return false
	}
	m.setState(Down)
	m.unproven = false
	return true
}

// Checked reports whether at least one check has finished.
func (m *Machine) Checked() bool { return m.checked }

// Check records the result of a check and reports whether the state changed.
func (m *Machine) Check(passed bool) (changed bool) {
	m.checked = true
	if passed {
		m.refusals = 0
	}
	if m.unproven && passed {
		m.unproven = false
		m.setState(Up)
		return true
	}
	switch m.state {
	case New, Up:
		return m.countStreak(!passed, m.cfg.Fall, Down)
	case Down:
		return m.countStreak(passed, m.cfg.Rise, Up)
	}
	// In state Refusing both results count: passed checks lead to Up, failed ones to Down.
	if passed {
		m.streak = max(m.streak, 0) + 1
		if m.streak >= m.cfg.Rise {
			m.setState(Up)
			return true
		}
		return false
	}
	m.streak = min(m.streak, 0) - 1
	if -m.streak >= m.cfg.Fall {
		m.setState(Down)
		return true
	}
	return false
}

// ConnectFailed records a failed connection and reports whether the state changed.
func (m *Machine) ConnectFailed() (changed bool) {
	m.refusals++
	if m.state == Up && m.refusals >= m.cfg.Refusals {
		m.setState(Refusing)
		return true
	}
	return false
}

// Silent records that the backend has stopped responding to packets, and reports whether the state
// changed.
func (m *Machine) Silent() (changed bool) {
	if m.state != Up {
		return false
	}
	m.setState(Refusing)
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

// countStreak counts a check, and switches to the state next after limit consecutive checks that
// contradict the current state. It reports whether the state changed.
func (m *Machine) countStreak(contradicts bool, limit int, next State) bool {
	if !contradicts {
		m.streak = 0
		return false
	}
	m.streak++
	if m.streak >= limit {
		m.setState(next)
		return true
	}
	return false
}

func (m *Machine) setState(s State) { m.state, m.streak, m.refusals = s, 0, 0 }
