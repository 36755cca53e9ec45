package health

import (
	"strings"
	"testing"
	"time"
)

// TestScenarios compares the states after each event. In events, p is a passed check, f a failed
// check, r a failed connection and c a successful connection. States are given by their first
// letter: New, Up, Down and Refusing. By default a backend falls after 5 failed checks, rises after
// 2 passed checks, and is Refusing after 3 failed connections.
func TestScenarios(t *testing.T) {
	for _, c := range []struct{ name, events, states string }{
		{"nothing before the first pass", "ffff p", "NNNN U"},
		{"down before its first pass, then up after one pass", "ffffff p fffff p", "NNNNDD U UUUUD D"},
		{"first pass is enough", "p", "U"},
		{"five failures", "p fffff", "U UUUUD"},
		{"a pass forgives failures", "p ffff p fffff", "U UUUU U UUUUD"},
		{"two passes to rise", "p fffff p f pp", "U UUUUD D D DU"},
		{"three refusals", "p rrr", "U UUR"},
		{"a connection forgives refusals", "p rr c rrr", "U UU U UUR"},
		{"a passed check forgives refusals", "p rr p rr", "U UU U UU"},
		{"refusing rises", "p rrr pp", "U UUR RU"},
		{"refusing confirmed", "p rrr fffff", "U UUR RRRRD"},
		{"refusing undecided", "p rrr fpfpf pp", "U UUR RRRRR RU"},
		{"refusals while new", "rrrr p", "NNNN U"},
		{"refusals while down", "p fffff rrrr pp", "U UUUUD DDDD DU"},
	} {
		t.Run(c.name, func(t *testing.T) {
			m := NewMachine(Config{})
			var got strings.Builder
			for _, e := range c.events {
				before, changed := m.State(), false
				switch e {
				case 'p', 'f':
					changed = m.Check(e == 'p')
				case 'r':
					changed = m.ConnectFailed()
				case 'c':
					m.Connected()
				default:
					got.WriteByte(' ')
					continue
				}
				if changed != (before != m.State()) {
					t.Errorf("changed=%v from %v to %v", changed, before, m.State())
				}
				got.WriteByte(m.State().String()[0])
			}
			if got.String() != c.states {
				t.Errorf("got  %s\nwant %s", got.String(), c.states)
			}
		})
	}
}

// TestNext: checks use the fast interval while the state may be about to change, and otherwise the
// interval of the state. The argument of Check says whether the check passed.
func TestNext(t *testing.T) {
	m := NewMachine(Config{Interval: 2 * time.Second, DownInterval: 3 * time.Second, Fall: 2})
	want := func(d time.Duration) {
		t.Helper()
		if m.Next() != d {
			t.Errorf("in %v: %v, want %v", m.State(), m.Next(), d)
		}
	}
	if m.Checked() {
		t.Error("checked before a check")
	}
	want(500 * time.Millisecond)
	m.Check(true)
	want(2 * time.Second)
	m.Check(false)
	want(500 * time.Millisecond)
	m.Check(false)
	want(3 * time.Second)
	m.Check(true)
	want(500 * time.Millisecond)
	m.Check(true)
	want(2 * time.Second)
}

// TestDefaults: the other intervals and the timeout follow a short Interval.
func TestDefaults(t *testing.T) {
	got := Config{Interval: 100 * time.Millisecond}.WithDefaults()
	want := Config{
		Interval: 100 * time.Millisecond, FastInterval: 100 * time.Millisecond, DownInterval: 100 * time.Millisecond,
		Timeout: 100 * time.Millisecond, Rise: 2, Fall: 5, Refusals: 3,
	}
	if got != want {
		t.Errorf("got %+v", got)
	}
}

// TestRestore: a backend that was down before a restart needs two passed checks, and Restore has no
// effect after a check.
func TestRestore(t *testing.T) {
	m := NewMachine(Config{})
	if !m.Restore() || m.State() != Down || m.Restore() {
		t.Fatal(m.State())
	}
	m.Check(true)
	if m.State() != Down {
		t.Error("up after one passed check")
	}
	m.Check(true)
	if m.State() != Up {
		t.Error(m.State())
	}
	for _, passed := range []bool{true, false} {
		m = NewMachine(Config{})
		m.Check(passed)
		if m.Restore() {
			t.Error("Restore overruled a check")
		}
	}
}
