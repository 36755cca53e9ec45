package cluster

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// Word is the verdict in one word.
type Word string

// The verdicts, from good to bad.
const (
	Unknown  Word = "UNKNOWN"  // no state yet, or an old one
	OK       Word = "OK"       // visitors are served
	Degraded Word = "DEGRADED" // some visitors get errors, or a part is broken that others replace
	Down     Word = "DOWN"     // visitors are not served, or nothing can be written
)

// Headlines of a cluster that serves visitors.
const (
	AllWell    = "All is well"
	SomeErrors = "Some visitors get errors"
	Slow       = "Visitors wait"
)

// Verdict tells whether visitors are served. Its texts are plain text and may contain names
// that users chose.
type Verdict struct {
	Word     Word      `json:"word"`
	Headline string    `json:"headline"`       // what visitors feel
	Why      string    `json:"why"`            // the cause, and what still works
	Since    time.Time `json:"since,omitzero"` // when it began, if known
}

// Sign returns a character for the word, so that colour is never the only sign.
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

// Title returns the headline. Monitors of earlier versions send none.
func (v *Verdict) Title() string {
	switch {
	case v.Headline != "":
		return v.Headline
	case v.Word == OK:
		return AllWell
	}
	return string(v.Word)
}

// VerdictOf rates the state of a cluster and the answers of the last minute. Only what
// visitors feel makes it Down.
func VerdictOf(c State, a Answers) Verdict {
	if c.Time.IsZero() {
		return Verdict{Word: Unknown, Headline: "No data yet", Why: "the stores have not answered yet"}
	}
	errors := a.verdict()
	if v := c.cutOff(); v.Word != "" {
		return v
	}
	if len(c.Stores) > 0 && c.Leader == "" {
		alive, voters := c.voters()
		v := Verdict{Down, "Nothing can be written", fmt.Sprintf("no leader: %d of %d stores answer", alive, voters), c.LeaderLost}
		if refusal := c.refusal(); refusal.Word != "" {
			v.Why += "; " + refusal.Why
		}
		if errors.Word == Down {
			v.Headline = errors.Headline
		}
		return v
	}
	if v := c.refusal(); v.Word != "" {
		if errors.Word == Down {
			v.Headline = errors.Headline
		}
		return v
	}
	if errors.Word != "" {
		return errors
	}
	if v := c.divergence(); v.Word != "" {
		return v
	}
	if v := c.broken(); v.Word != "" {
		return v
	}
	return Verdict{Word: OK, Headline: AllWell, Why: c.summary()}
}

// cutOff returns the verdict if no visitor can be served; without a word, if some can.
func (s *State) cutOff() Verdict {
	running, silent, last := s.proxies()
	up, down := s.backends()
	switch {
	case running == 0 && len(silent) > 0:
		return Verdict{Down, "Visitors get no answer", "no proxy answers: " + joinNames(silent), last}
	case running > 0 && up == 0 && len(down) > 0:
		check, since := s.failure(down)
		return Verdict{Down, "Visitors get errors", "no server is up: " + joinNames(down) + check, since}
	case running > 0 && up == 0 && s.starting():
		return Verdict{Word: Unknown, Headline: "Starting", Why: "the proxies have yet to find their servers"}
	case running > 0 && up == 0:
		return Verdict{Word: Down, Headline: "Visitors get errors", Why: "the proxies have no server: visitors get 503"}
	}
	return Verdict{}
}

// starting reports whether all processes that proxy have just started. Their servers register in the
// first second, and the state is that of a second ago.
func (s *State) starting() bool {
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

// proxies counts the processes that proxy, and names those that do not answer, with the time
// when the last of them did. A process is remembered for longer than its roles.
func (s *State) proxies() (running int, silent []string, last time.Time) {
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

// failure returns what the checks of the servers say, if it is the same for all, and when the
// last of them went down.
func (s *State) failure(names []string) (check string, since time.Time) {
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
	return " (" + CheckText(check) + ")", since
}

// refusal returns the verdict if a store takes no writes; without a word, if all do.
func (s *State) refusal() Verdict {
	for i := range s.Stores {
		st := &s.Stores[i]
		if !st.Alive || st.Refuses == "" {
			continue
		}
		why := st.Refuses // after the error that clients get comes the cause
		if _, cause, ok := strings.Cut(why, ": "); ok {
			why = cause
		}
		return Verdict{Down, "Writes are refused", why, st.RefusesSince}
	}
	return Verdict{}
}

// broken returns the verdict if a part is down that others replace.
func (s *State) broken() Verdict {
	dead, last := s.deadNodes()
	up, down := s.backends()
	running, _, _ := s.proxies()
	goesOn := "writing goes on"
	if running > 0 {
		goesOn = "visits go on"
	}
	cutOff := slices.IndexFunc(s.Stores, func(st Store) bool { return st.CutOff })
	switch {
	case len(dead) > 0:
		return Verdict{Degraded, AreDown(dead) + ", " + goesOn, s.safety() + "start pingd there", last}
	case cutOff >= 0:
		headline := s.Stores[cutOff].Name + " is cut off from the leader, " + goesOn
		return Verdict{Word: Degraded, Headline: headline, Why: s.safety() + "check its network and its --advertise"}
	case len(down) > 0:
		check, since := s.failure(down)
		return Verdict{Degraded, AreDown(down) + ", " + goesOn, fmt.Sprintf("%d of %d servers serve%s", up, up+len(down), check), since}
	}
	return Verdict{}
}

// AreDown says of one or more parts that they are down.
func AreDown(names []string) string {
	if len(names) == 1 {
		return names[0] + " is down"
	}
	return joinNames(names) + " are down"
}

// AreBack says of one or more parts that they work again.
func AreBack(names []string) string {
	if len(names) == 1 {
		return names[0] + " is back"
	}
	return joinNames(names) + " are back"
}

// deadNodes names the processes that do not answer and were not stopped in good order, and
// returns when the last of them did.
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

// voters counts the stores that vote, and those of them that answer.
func (s *State) voters() (alive, all int) {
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

// RespondingVoters returns the number of stores that vote and that both the leader and the monitor reach.
// The two notice a loss at different moments, and the first to notice decides.
func (s *State) RespondingVoters() (count int) {
	for i := range s.Stores {
		st := &s.Stores[i]
		process := findByName(s.Nodes, st.Name, func(n *Node) string { return n.Name })
		if st.acknowledges() && (process == nil || process.Alive || process.Admin == "") {
			count++
		}
	}
	return count
}

// safety says how many more stores may fail, followed by a semicolon.
func (s *State) safety() string {
	switch spare := s.RespondingVoters() - s.Quorum; {
	case s.Quorum == 0 || len(s.Stores) == 0 || spare < 0:
		return ""
	case spare == 0:
		return "one more lost store stops writing; "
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
	if up, _ := s.backends(); up > 0 {
		parts = append(parts, plural(up, "server"))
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

// backends counts each backend once and returns the names of those that are down. A
// backend is up if it is up at any live proxy.
func (s *State) backends() (up int, down []string) {
	state := map[string]bool{}
	var names []string
	for i := range s.Proxies {
		if !s.Proxies[i].Alive {
			continue
		}
		for j := range s.Proxies[i].Backends {
			b := &s.Proxies[i].Backends[j]
			if _, ok := state[b.Name]; !ok {
				names = append(names, b.Name)
			}
			state[b.Name] = state[b.Name] || b.State != "DOWN"
		}
	}
	for _, n := range names {
		if state[n] {
			up++
		} else {
			down = append(down, n)
		}
	}
	return up, down
}

// checkTexts are the results of checks in words.
var checkTexts = map[string]string{
	"L4TOUT": "does not answer", "L6TOUT": "does not answer", "L6RSP": "answers without TLS", "L7TOUT": "answers too slowly", "L7RSP": "answers no HTTP",
	"L7OK": "answers", "L7STS": "answers", "L4OK": "accepts connections", "L6OK": "accepts connections",
}

// CheckText says in words what a check found, such as "refuses connections" for "L4CON
// connection refused", and "answers 500" for "L7STS 500".
func CheckText(check string) string {
	code, rest, _ := strings.Cut(strings.Replace(check, "/", " ", 1), " ")
	text, known := checkTexts[code]
	switch {
	case code == "L4CON" && (rest == "" || rest == "connection refused"):
		return "refuses connections"
	case code == "L4CON":
		return "cannot be reached: " + rest
	case !known:
		return check
	case strings.HasPrefix(code, "L7") && rest != "" && (code == "L7OK" || code == "L7STS"):
		return text + " " + rest
	}
	return text
}
