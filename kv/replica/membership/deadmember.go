package membership

import "time"

// memberHealth describes a member as the leader sees it.
type memberHealth struct {
	Name   string
	Voter  bool
	Leader bool
	Silent time.Duration // time without a response; 0 if the member responds
	Lag    uint64        // entries that the member has not applied yet
}

// removalRules say when a member counts as dead, and how many must remain.
type removalRules struct {
	After     time.Duration // a member that is silent for longer is dead; 0 means never
	MinVoters int           // voters that must remain
	MaxLag    uint64        // the most entries that a healthy voter may lag behind
}

// chooseDead returns one dead member to remove. It removes a voter only if the cluster is healthy
// without it:
//
//   - every other voter either responds and has caught up, or is dead too,
//   - the live voters are a majority of the remaining voters, and
//   - at least MinVoters remain.
//
// So if two of five voters are dead, both are removed, one after the other. A dead member of a
// cluster of three is removed only after a new node has joined.
func chooseDead(servers []memberHealth, r removalRules) (name string, ok bool) {
	if r.After <= 0 {
		return "", false
	}
	voters, alive := 0, 0
	var voter, nonvoter *memberHealth // the dead members that have been silent the longest
	for i := range servers {
		s := &servers[i]
		dead := !s.Leader && s.Silent > r.After
		switch {
		case dead && !s.Voter:
			nonvoter = longestSilent(nonvoter, s)
		case dead:
			voters++
			voter = longestSilent(voter, s)
		case !s.Voter: // a live non-voter does not matter
		case s.Silent > 0 || s.Lag > r.MaxLag: // a voter that is neither healthy nor dead
			return "", false
		default:
			voters++
			alive++
		}
	}
	remaining := voters - 1
	if voter != nil && remaining >= max(1, r.MinVoters) && alive >= remaining/2+1 {
		return voter.Name, true
	}
	if nonvoter != nil {
		return nonvoter.Name, true
	}
	return "", false
}

func longestSilent(a, b *memberHealth) *memberHealth {
	if a == nil || b.Silent > a.Silent {
		return b
	}
	return a
}
