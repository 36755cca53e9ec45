package cluster

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// Word is the health of a cluster in one word.
type Word string

// The verdicts, from good to bad.
const (
	Unknown  Word = "UNKNOWN"  // there is no state yet, or it is stale
	OK       Word = "OK"       // clients are being served
	Degraded Word = "DEGRADED" // some requests fail, or a redundant component is down
	Down     Word = "DOWN"     // clients are not being served, or writes fail
)

// Headlines of verdicts.
const (
	Healthy    = "Healthy"
	SomeErrors = "Some requests are failing"
	Slow       = "Responses are slow"

	headlineMostErrors    = "Most requests are failing"
	headlineAllErrors     = "Requests are failing"
	headlineUnreachable   = "The service is unreachable"
	headlineNoLeader      = "Writes are unavailable"
	headlineWritesRefused = "Writes are refused"
)

// Verdict says whether clients are being served. Its texts are plain text and may contain names
// that users chose.
type Verdict struct {
	Word     Word      `json:"word"`
	Headline string    `json:"headline"`       // the effect on clients
	Why      string    `json:"why"`            // the cause, and what still works
	Since    time.Time `json:"since,omitzero"` // when it began, if known
}

// Sign returns a symbol for the word, so that colour is never the only indicator.
func (v *Verdict) Sign() string {
	switch v.Word {
	case OK:
		return "✓"
	case Degraded:
		return "!"
	case Down:
		return "✕"
	}
	return "…"
}

// Title returns the headline. Older monitors send no headline, in which case Title derives one from
// the word.
func (v *Verdict) Title() string {
	switch {
	case v.Headline != "":
		return v.Headline
	case v.Word == OK:
		return Healthy
	}
	return string(v.Word)
}

// VerdictOf rates the state of a cluster and the responses of the last minute. The verdict is Down
// only if clients are affected. The checks run from the worst fault to the mildest, and each helper
// returns a Verdict with an empty Word if it finds nothing.
func VerdictOf(c State, responses Responses) Verdict {
	if c.Time.IsZero() {
		return Verdict{Word: Unknown, Headline: "No data yet", Why: "the stores have not responded yet"}
	}
	byResponses := responses.verdict()
	if v := c.outageVerdict(); v.Word != "" {
		return v
	}
	if len(c.Stores) > 0 && c.Leader == "" {
		alive, voters := c.countVoters()
		why := fmt.Sprintf("no leader: %d of %d stores are responding", alive, voters)
		v := Verdict{Word: Down, Headline: headlineNoLeader, Why: why, Since: c.LeaderLost}
		if refusal := c.refusalVerdict(); refusal.Word != "" {
			v.Why += "; " + refusal.Why
		}
		if byResponses.Word == Down {
			v.Headline = byResponses.Headline
		}
		return v
	}
	if v := c.refusalVerdict(); v.Word != "" {
		if byResponses.Word == Down {
			v.Headline = byResponses.Headline
		}
		return v
	}
	if byResponses.Word != "" {
		return byResponses
	}
	if v := c.divergenceVerdict(); v.Word != "" {
		return v
	}
	if v := c.degradedVerdict(); v.Word != "" {
		return v
	}
	return Verdict{Word: OK, Headline: Healthy, Why: c.summary()}
}

// outageVerdict returns the verdict for a cluster that cannot serve any client. It returns the zero
// Verdict if some clients can be served.
func (s *State) outageVerdict() Verdict {
	running, silent, last := s.countProxies()
	up, down := s.countBackends()
	switch {
	case running == 0 && len(silent) > 0:
		return Verdict{Word: Down, Headline: headlineUnreachable, Why: "no proxy is responding: " + joinNames(silent), Since: last}
	case running > 0 && up == 0 && len(down) > 0:
		check, since := s.describeFailure(down)
		return Verdict{Word: Down, Headline: headlineAllErrors, Why: "no backend is up: " + joinNames(down) + check, Since: since}
	case running > 0 && up == 0 && s.proxiesJustStarted():
		return Verdict{Word: Unknown, Headline: "Starting", Why: "the proxies are waiting for their backends to register"}
	case running > 0 && up == 0:
		return Verdict{Word: Down, Headline: headlineAllErrors, Why: "the proxies have no backends and respond with 503"}
	}
	return Verdict{}
}

// proxiesJustStarted reports whether all proxies started within the last few seconds. Their
// backends register during the first second, and a state can be a second old, so having no backends
// is not yet a fault.
func (s *State) proxiesJustStarted() bool {
	found := false
	for i := range s.Nodes {
		if n := &s.Nodes[i]; n.Alive && slices.Contains(n.Roles, "proxy") {
			if n.Started.IsZero() || s.Time.Sub(n.Started) > 3*time.Second {
				return false
			}
			found = true
		}
	}
	return found
}

// countProxies returns the number of running proxies, the names of the proxies that do not respond,
// and the latest time at which one of those responded. It also checks s.Nodes, because Merge
// remembers a dead process for longer than its roles.
func (s *State) countProxies() (running int, silent []string, last time.Time) {
	seen := map[string]bool{}
	add := func(name string, alive bool, at time.Time) {
		if seen[name] {
			return
		}
		seen[name] = true
		if alive {
			running++
			return
		}
		silent = append(silent, name)
		if at.After(last) {
			last = at
		}
	}
	for i := range s.Proxies {
		add(s.Proxies[i].Name, s.Proxies[i].Alive, s.Proxies[i].LastSeen)
	}
	for i := range s.Nodes {
		if n := &s.Nodes[i]; slices.Contains(n.Roles, "proxy") && !n.Alive && n.Left.IsZero() {
			add(n.Name, false, n.LastSeen)
		}
	}
	return running, silent, last
}

// describeFailure returns the health check result of the named backends in parentheses, if it is
// the same for all of them, and the time at which the last of them went down.
func (s *State) describeFailure(names []string) (check string, since time.Time) {
	same := true
	for i := range s.Proxies {
		for j := range s.Proxies[i].Backends {
			b := &s.Proxies[i].Backends[j]
			if !s.Proxies[i].Alive || !slices.Contains(names, b.Name) {
				continue
			}
			if b.LastChange.After(since) {
				since = b.LastChange
			}
			same = same && (check == "" || check == b.Check)
			check = b.Check
		}
	}
	if !same || check == "" {
		return "", since
	}
	return " (" + DescribeCheck(check) + ")", since
}

// refusalVerdict returns the verdict for a store that refuses writes, or the zero Verdict if no
// store does.
func (s *State) refusalVerdict() Verdict {
	for i := range s.Stores {
		st := &s.Stores[i]
		if !st.Alive || st.Refuses == "" {
			continue
		}
		why := st.Refuses // the error that clients get, then ": " and the cause
		if _, cause, ok := strings.Cut(why, ": "); ok {
			why = cause
		}
		return Verdict{Word: Down, Headline: headlineWritesRefused, Why: why, Since: st.RefusesSince}
	}
	return Verdict{}
}

// degradedVerdict returns the verdict for a cluster in which a redundant component is down, or the
// zero Verdict if nothing is down.
func (s *State) degradedVerdict() Verdict {
	dead, last := s.deadNodes()
	up, down := s.countBackends()
	running, _, _ := s.countProxies()
	service := "writes continue"
	if running > 0 {
		service = "visits go on"
	}
	cutOff := slices.IndexFunc(s.Stores, func(st Store) bool { return st.CutOff })
	switch {
	case len(dead) > 0:
		return Verdict{Word: Degraded, Headline: describeDown(dead) + ", " + service, Why: s.faultTolerance() + "start pingd there", Since: last}
	case cutOff >= 0:
		headline := s.Stores[cutOff].Name + " is cut off from the leader, " + service
		return Verdict{Word: Degraded, Headline: headline, Why: s.faultTolerance() + "check its network and its --advertise"}
	case len(down) > 0:
		check, since := s.describeFailure(down)
		why := fmt.Sprintf("%d of %d backends are up%s", up, up+len(down), check)
		return Verdict{Word: Degraded, Headline: describeDown(down) + ", " + service, Why: why, Since: since}
	}
	return Verdict{}
}

// describeDown returns a phrase such as "h1 is down" or "h1 and h2 are down".
func describeDown(names []string) string {
	if len(names) == 1 {
		return names[0] + " is down"
	}
	return joinNames(names) + " are down"
}

// DescribeBack returns a phrase such as "h1 is back" or "h1 and h2 are back".
func DescribeBack(names []string) string {
	if len(names) == 1 {
		return names[0] + " is back"
	}
	return joinNames(names) + " are back"
}

// deadNodes returns the names of the stores that do not respond and of the other processes that
// disappeared without a clean stop. It also returns the latest time at which one of them responded.
func (s *State) deadNodes() (names []string, last time.Time) {
	seen := map[string]bool{}
	add := func(name string, at time.Time) {
		if !seen[name] {
			seen[name] = true
			names = append(names, name)
		}
		if at.After(last) {
			last = at
		}
	}
	for i := range s.Stores {
		if st := &s.Stores[i]; !st.Alive {
			add(st.Name, st.LastSeen)
		}
	}
	for i := range s.Nodes {
		if n := &s.Nodes[i]; !n.Alive && n.Left.IsZero() {
			add(n.Name, n.LastSeen)
		}
	}
	slices.Sort(names)
	return names, last
}

// countVoters returns the number of voters that respond and the number of all voters. A dead store
// is assumed to be a voter.
func (s *State) countVoters() (alive, all int) {
	for i := range s.Stores {
		st := &s.Stores[i]
		if st.Alive && st.Voter {
			alive++
		}
		if st.Voter || !st.Alive {
			all++
		}
	}
	return alive, all
}

// RespondingVoters returns the number of voters that both the leader and the monitor can reach. The
// leader and the monitor notice a loss at different moments, and a store stops counting as soon as
// either does.
func (s *State) RespondingVoters() (count int) {
	for i := range s.Stores {
		st := &s.Stores[i]
		process := findByName(s.Nodes, st.Name, func(n *Node) string { return n.Name })
		// A process without an admin listener cannot be polled, so only the leader's view counts.
		reachable := process == nil || process.Alive || process.Admin == ""
		if st.acknowledges() && reachable {
			count++
		}
	}
	return count
}

// faultTolerance says how many more stores may fail. The text ends with a semicolon and a space,
// unless it is empty.
func (s *State) faultTolerance() string {
	switch spare := s.RespondingVoters() - s.Quorum; {
	case s.Quorum == 0 || len(s.Stores) == 0 || spare < 0:
		return ""
	case spare == 0:
		return "writes stop if one more store fails; "
	case spare == 1:
		return "one more store may fail; "
	default:
		return fmt.Sprintf("%d more stores may fail; ", spare)
	}
}

// summary describes a cluster without problems.
func (s *State) summary() string {
	var parts []string
	if s.Leader != "" {
		parts = append(parts, fmt.Sprintf("leader %s, term %d", s.Leader, s.Term))
	}
	if n := len(s.Stores); n > 0 {
		parts = append(parts, plural(n, "store"))
	}
	if up, _ := s.countBackends(); up > 0 {
		parts = append(parts, plural(up, "backend"))
	}
	if len(parts) == 0 {
		return plural(len(s.Nodes), "node")
	}
	return strings.Join(parts, ", ")
}

func plural(n int, what string) string {
	if n == 1 {
		return "1 " + what
	}
	return fmt.Sprintf("%d %ss", n, what)
}

// joinNames lists the first few names.
func joinNames(names []string) string {
	const most = 4
	if len(names) > most {
		return strings.Join(names[:most], ", ") + fmt.Sprintf(" and %d more", len(names)-most)
	}
	if n := len(names); n > 1 {
		return strings.Join(names[:n-1], ", ") + " and " + names[n-1]
	}
	return strings.Join(names, "")
}

// countBackends returns the number of backends that are up and the names of the backends that are
// down. A backend counts as up unless every live proxy reports it as down.
func (s *State) countBackends() (up int, down []string) {
	isUp := map[string]bool{}
	var names []string
	for i := range s.Proxies {
		if !s.Proxies[i].Alive {
			continue
		}
		for j := range s.Proxies[i].Backends {
			b := &s.Proxies[i].Backends[j]
			if _, ok := isUp[b.Name]; !ok {
				names = append(names, b.Name)
			}
			isUp[b.Name] = isUp[b.Name] || b.State != "DOWN"
		}
	}
	for _, n := range names {
		if isUp[n] {
			up++
		} else {
			down = append(down, n)
		}
	}
	return up, down
}

// checkTexts describes the result codes of health checks. CHECKS in the page's map.js has the same texts.
var checkTexts = map[string]string{
	"L4TOUT": "connect timeout", "L6TOUT": "TLS timeout", "L7TOUT": "response timeout",
	"L6RSP": "invalid TLS response", "L7RSP": "invalid response",
	"L4OK": "accepts connections", "L6OK": "accepts connections",
	"L7OK": "responds", "L7STS": "responds",
}

// DescribeCheck describes the result of a health check in words. For example, "L4CON connection
// refused" becomes "refuses connections", and "L7STS 500" becomes "responds 500".
func DescribeCheck(check string) string {
	code, rest, _ := strings.Cut(strings.Replace(check, "/", " ", 1), " ")
	text, known := checkTexts[code]
	switch {
	case code == "L4CON" && (rest == "" || rest == "connection refused"):
		return "refuses connections"
	case code == "L4CON":
		return "cannot be reached: " + rest
	case !known:
		return check
	case rest != "" && (code == "L7OK" || code == "L7STS"):
		return text + " " + rest
	}
	return text
}
