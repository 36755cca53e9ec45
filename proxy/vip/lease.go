package vip

import (
	"encoding/json"
	"strings"
	"sync"
	"time"
)

// KeyPrefix is the prefix of the keys in the store. KeyPrefix+"10.0.0.100" holds the lease of that
// address.
const KeyPrefix = "/pingd/vip/"

// wishSuffix is appended to the key of a lease to form the key in which a machine asks the holder
// to hand the address over.
const wishSuffix = "/wish"

// Lease is the value of a lease in the store. The holder changes it with every renewal. A machine
// that has seen the same value for WaitMS milliseconds may replace it, so no two clocks are ever
// compared.
type Lease struct {
	Holder string    `json:"holder,omitempty"`  // empty if the address is free
	Run    string    `json:"run,omitempty"`     // random; distinguishes this tenure from earlier ones of the same holder
	N      int       `json:"n,omitempty"`       // counts the renewals
	WaitMS int64     `json:"wait_ms,omitempty"` // the duration of the lease
	Since  time.Time `json:"since"`             // when the holder took the address
	Why    string    `json:"why,omitempty"`     // why the address last moved
	Rival  string    `json:"rival,omitempty"`   // hardware address of a rival to which the holder has left the address
	For    string    `json:"for,omitempty"`     // the machine for which a free address is reserved

	// The remaining fields are for clouds, where ARP cannot move an address. There the new holder
	// runs the command given by --vip-notify, which tells the cloud to send the address's packets
	// to it. Nodes of 0.2 ignore these fields, and do not pass them on.

	// Pending is true until the holder's command has succeeded: the move is not complete.
	Pending bool `json:"pending,omitempty"`
	// NotifyError is the latest failure. It passes from holder to holder until a command succeeds.
	NotifyError string `json:"notify_error,omitempty"`
	// Notified is the last machine whose command succeeded, to which the cloud still sends packets.
	Notified string `json:"notified,omitempty"`
}

// notifyIsStuck reports whether the holder fails to move the address to itself in the cloud. It is
// false if the cloud still sends packets to the holder, because handing the address over could then
// only make things worse.
func (l *Lease) notifyIsStuck() bool {
	return l.Pending && l.NotifyError != "" && l.Notified != l.Holder
}

// longestWait limits Lease.Wait, and applies to a value that cannot be parsed.
const longestWait = 5 * time.Second

// ParseLease parses the value of a lease. An invalid value counts as held by an unknown machine.
func ParseLease(value string) Lease {
	l := Lease{}
	if value != "" && json.Unmarshal([]byte(value), &l) != nil {
		l = Lease{Holder: "unknown", WaitMS: longestWait.Milliseconds()}
	}
	return l
}

// String returns the lease in the form in which it is stored.
func (l *Lease) String() string {
	b, err := json.Marshal(l)
	if err != nil {
		panic(err) // cannot happen with strings, numbers and a time
	}
	return string(b)
}

// Wait returns how long the value must stay unchanged before others may replace it.
func (l *Lease) Wait() time.Duration {
	return min(max(time.Duration(l.WaitMS)*time.Millisecond, 0), longestWait)
}

// Leases returns the leases by address, given all keys that begin with KeyPrefix.
func Leases(values map[string]string) map[string]Lease {
	list := map[string]Lease{}
	for key, value := range values {
		if ip := strings.TrimPrefix(key, KeyPrefix); !strings.Contains(ip, "/") {
			list[ip] = ParseLease(value)
		}
	}
	return list
}

// observedLease is this machine's latest knowledge of one lease.
type observedLease struct {
	changed chan struct{} // signals a new value

	mu         sync.Mutex // protects the fields below
	value      string
	changedAt  time.Time // when this machine first saw value; zero before the first read
	wish       string    // the machine that has asked for the address, if any
	valuesSeen int       // how many different values this machine has seen
}

func (s *observedLease) set(value, wish string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.wish = wish
	s.setValue(value)
}

// advance records a value from a reply of the store, unless a value other than old has arrived in
// the meantime. Values normally come from a watch on the key, but the watch stalls for a while if
// its store node is lost.
func (s *observedLease) advance(old, value string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.value == old {
		s.setValue(value)
	}
}

// setValue records value. The caller holds s.mu.
func (s *observedLease) setValue(value string) {
	if value != s.value || s.changedAt.IsZero() {
		s.value, s.changedAt = value, time.Now()
		s.valuesSeen++
		select {
		case s.changed <- struct{}{}:
		default:
		}
	}
}

func (s *observedLease) get() (value, wish string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.value, s.wish
}

// recentlyInUse reports whether a machine of the cluster had the address, without a rival, a few seconds ago.
func (s *observedLease) recentlyInUse() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	l := ParseLease(s.value)
	sawChange := s.valuesSeen > 1 // the age of the first value is unknown
	return sawChange && l.Rival == "" && time.Since(s.changedAt) < l.Wait()+defendInterval
}

// nextRenewalDue returns the time by which the holder's next renewal should have arrived.
func (s *observedLease) nextRenewalDue() time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.changedAt.Add(renewInterval + renewInterval/2)
}

// timeUntilFree returns the current value, and how much longer it must stay unchanged before the
// machine with the given name may replace it.
func (s *observedLease) timeUntilFree(name string) (value string, wait time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.changedAt.IsZero() {
		return "", renewInterval
	}
	l := ParseLease(s.value)
	wait = l.Wait()
	if l.Holder == "" && l.For == name { // free, and reserved for this machine
		wait = 0
	}
	return s.value, wait - time.Since(s.changedAt)
}
