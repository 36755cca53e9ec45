package peers

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"pingd/proxy/health"
)

// Keys; see the package comment.
const (
	prefix        = "/pingd/proxy/"
	statePrefix   = prefix + "state/"
	serversPrefix = prefix + "servers/"
	ticketsKey    = prefix + "tickets"
	ratePrefix    = "/pingd/rate/"
)

const (
	// stateTTL is how long a state outlives its proxy.
	stateTTL = 10 * time.Minute
	// renewEvery is how often a proxy rewrites its state. voteTTL is how long its vote counts after
	// the last change.
	renewEvery = 3 * time.Second
	voteTTL    = 3*renewEvery + time.Second

	// maxDown limits the number of backends in a state. If more are down at once, the fault is
	// probably with the proxy.
	maxDown = 1000
)

// proxyState is the state that a proxy publishes.
type proxyState struct {
	// Services are the services whose backends the proxy checks and votes on. The list is empty
	// once the proxy has stopped.
	Services []string `json:"services"`
	// Down lists the backends that the proxy found down, by service.
	Down map[string][]string `json:"down,omitempty"`
	// Beat is a counter that makes each published state differ from the previous one.
	Beat int64 `json:"beat"`
}

// Encode returns s in the form that parseState accepts, with at most maxDown backends.
func (s proxyState) Encode() string {
	left := maxDown
	for service, names := range s.Down {
		s.Down[service] = names[:min(len(names), left)]
		left -= len(s.Down[service])
	}
	text, _ := json.Marshal(s) // cannot fail for this type
	return string(text)
}

// parseState parses the result of Encode.
func parseState(text string) (s proxyState, err error) {
	if err := json.Unmarshal([]byte(text), &s); err != nil {
		return proxyState{}, fmt.Errorf("read a proxy's state: %w", err)
	}
	return s, nil
}

// voteTally holds the votes of the other proxies.
type voteTally struct {
	voters map[string]int            // number of proxies that check each service
	down   map[string]map[string]int // number of "down" votes by service and backend
}

// countVotes returns the votes in the states of live proxies.
func countVotes(states []proxyState) voteTally {
	t := voteTally{voters: map[string]int{}, down: map[string]map[string]int{}}
	for _, s := range states {
		for _, service := range s.Services {
			t.voters[service]++
			for _, name := range s.Down[service] {
				if t.down[service] == nil {
					t.down[service] = map[string]int{}
				}
				t.down[service][name]++
			}
		}
	}
	return t
}

// Votes returns the votes on one backend of a service.
func (t voteTally) Votes(service, server string) health.Votes {
	return health.Votes{Others: t.voters[service], Down: t.down[service][server]}
}

// peerTable tracks the states of the other proxies. It reads no clock; the caller passes the time.
type peerTable struct {
	self  string               // name of this proxy
	peers map[string]peerState // by proxy name; nil before the first update
}

// peerState is the latest state of another proxy.
type peerState struct {
	text      string        // an encoded proxyState
	changedAt time.Duration // when this proxy first saw text
}

// update records the states in the store, which are keyed by proxy name. The first call also
// returns the state that this proxy published before its restart.
func (t *peerTable) update(values map[string]string, now time.Duration) (own proxyState) {
	firstUpdate := t.peers == nil
	if firstUpdate {
		t.peers = map[string]peerState{}
	}
	for name := range t.peers {
		if _, present := values[name]; !present {
			delete(t.peers, name)
		}
	}
	for name, text := range values {
		if s, known := t.peers[name]; known && s.text == text {
			continue
		}
		if name == t.self {
			if firstUpdate {
				own, _ = parseState(text) // an unreadable state is ignored
			}
			continue
		}
		t.peers[name] = peerState{text: text, changedAt: now}
	}
	return own
}

// liveStates returns the states of the proxies whose votes still count at now.
func (t *peerTable) liveStates(now time.Duration) (states []proxyState) {
	for _, s := range t.peers {
		if now-s.changedAt > voteTTL {
			continue
		}
		if state, err := parseState(s.text); err == nil {
			states = append(states, state)
		}
	}
	return states
}

// serverKey returns the key of a backend's override. A service name may contain slashes, so slashes
// in the backend name are escaped.
func serverKey(service, server string) string {
	return serversPrefix + service + "/" + strings.ReplaceAll(server, "/", "%2f")
}

// splitServerKey is the inverse of serverKey, for a key without serversPrefix.
func splitServerKey(rest string) (service, server string, ok bool) {
	i := strings.LastIndexByte(rest, '/')
	if i < 0 {
		return "", "", false
	}
	return rest[:i], strings.ReplaceAll(rest[i+1:], "%2f", "/"), true
}

// sorted sorts names in place and returns them.
func sorted(names []string) []string {
	slices.Sort(names)
	return names
}
