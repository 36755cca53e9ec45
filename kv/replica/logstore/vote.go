package logstore

// Raft's keys for the two halves of a vote.
const (
	voteTermKey      = "LastVoteTerm"
	voteCandidateKey = "LastVoteCand"
)

// Set stores a value durably. The exception is the term of a vote, which is stored with the candidate.
//
// Raft writes the term of a vote first, and then the candidate (hashicorp/raft#661). After a crash between the
// two writes, the node would believe that it has voted for the candidate of an earlier election in the new term,
// and would repeat that vote without comparing the logs. So Set reverses the order. The new candidate with the
// old term is harmless: Raft has stored the new current term before, and refuses all requests of the old term.
func (s *stableStore) Set(key, value []byte) error {
	raftRuns := s.logs != nil && s.logs.started.Load()
	if string(key) == voteTermKey && raftRuns {
		s.voteTerm = value
		return nil
	}
	if err := s.write(key, value); err != nil {
		return err
	}
	if string(key) != voteCandidateKey || s.voteTerm == nil {
		return nil
	}
	term := s.voteTerm
	s.voteTerm = nil
	return s.write([]byte(voteTermKey), term)
}
