package vip

import (
	"encoding/json"
	"strings"
	"sync"
	"time"
)

// KeyPrefix begins the keys of the store: KeyPrefix+"10.0.0.100" is the lease of an address.
const KeyPrefix = "/pingd/vip/"

// wishSuffix ends the key by which a machine asks the holder of an address to hand it over.
const wishSuffix = "/wish"

// Lease is the value of a lease. Its holder changes it all the time. Who has seen the same value
// for WaitMS may replace it: no clock is compared with another one.
type Lease struct {
	Holder string    `json:"holder,omitempty"` // empty: the address is free
	Run    string    `json:"run,omitempty"`    // tells this process from an earlier one of the same name
	N      int       `json:"n,omitempty"`
	WaitMS int64     `json:"wait_ms,omitempty"`
	Since  time.Time `json:"since"`
	Why    string    `json:"why,omitempty"`   // it moved
	Rival  string    `json:"rival,omitempty"` // hardware address of a foreign machine that uses the address, so that the holder does not
	For    string    `json:"for,omitempty"`   // the machine that may take a free address first

	// The remaining fields are for --vip-notify. Nodes of 0.2 ignore them, and do not pass them on.

	// Pending is true until the holder's command has succeeded: the move is not complete.
	Pending bool `json:"pending,omitempty"`
	// NotifyError is the latest failure. It passes from holder to holder until a command succeeds.
	NotifyError string `json:"notify_error,omitempty"`
	// Notified is the last machine whose command succeeded, to which the cloud still sends packets.
	Notified string `json:"notified,omitempty"`
}

// stuck reports whether the holder fails to move the address to itself in the cloud. If the cloud
// still sends packets to the holder, handing the address over could only make things worse.
func (l *Lease) stuck() bool {
	return l.Pending && l.NotifyError != "" && l.Notified != l.Holder
}

// longestWait is for a value that is not understood.
const longestWait = 5 * time.Second

// ParseLease reads the value of a lease.
func ParseLease(value string) Lease {
	l := Lease{}
	if value != "" && json.Unmarshal([]byte(value), &l) != nil {
		l = Lease{Holder: "unknown", WaitMS: longestWait.Milliseconds()}
	}
	return l
}

// String returns the lease as the store has it.
func (l *Lease) String() string {
	b, err := json.Marshal(l)
	if err != nil {
		panic(err) // it has strings, numbers and a time
	}
	return string(b)
}

// Wait is how long the value must stand still before others may replace it.
func (l *Lease) Wait() time.Duration {
	return min(max(time.Duration(l.WaitMS)*time.Millisecond, 0), longestWait)
}

// Leases returns those among the values of all keys that begin with KeyPrefix, by address.
func Leases(values map[string]string) map[string]Lease {
	list := map[string]Lease{}
	for key, value := range values {
		if ip := strings.TrimPrefix(key, KeyPrefix); !strings.Contains(ip, "/") {
			list[ip] = ParseLease(value)
		}
	}
	return list
}

// seen is the value of a lease and when this machine saw it first.
type seen struct {
	changed chan struct{}

	mu    sync.Mutex
	value string
	at    time.Time // zero: it has not been read
	wish  string    // machine that asks for the address
	n     int       // values so far
}

func (s *seen) set(value, wish string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.wish = wish
	s.setValue(value)
}

// advance records a value from a reply of the store, unless a value other than old has arrived in
// the meantime. Replies keep the value current while the watch waits for a lost node.
func (s *seen) advance(old, value string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.value == old {
		s.setValue(value)
	}
}

// setValue needs s.mu.
func (s *seen) setValue(value string) {
	if value != s.value || s.at.IsZero() {
		s.value, s.at, s.n = value, time.Now(), s.n+1
		select {
		case s.changed <- struct{}{}:
		default:
		}
	}
}

func (s *seen) get() (value, wish string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.value, s.wish
}

// inUse reports whether a machine of the cluster had the address, without a rival, a few seconds ago.
func (s *seen) inUse() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	l := ParseLease(s.value)
	return s.n > 1 && l.Rival == "" && time.Since(s.at) < l.Wait()+defendAgain
}

// due returns when the next value should have been there.
func (s *seen) due() time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.at.Add(renewTime + renewTime/2)
}

// free returns the value to replace, and how long it has to stay as it is before.
func (s *seen) free(name string) (value string, wait time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.at.IsZero() {
		return "", renewTime
	}
	l := ParseLease(s.value)
	wait = l.Wait()
	if l.Holder == "" && l.For == name {
		wait = 0
	}
	return s.value, wait - time.Since(s.at)
}
