package sentinel

// Status is the state of a Server as shown by /status.
type Status struct {
	MasterName string `json:"master_name"`
	Master     string `json:"master"` // its address, empty before the first leader
	Down       bool   `json:"down"`   // there is no leader, or it has failed
	Epoch      uint64 `json:"epoch"`  // Raft term
	Replicas   int    `json:"replicas"`
	Sentinels  int    `json:"sentinels"` // this one included
	Clients    int    `json:"clients"`
	Accepted   uint64 `json:"accepted"` // connections since the start
	Refused    uint64 `json:"refused"`  // connections beyond the limit
	Commands   uint64 `json:"commands"`
}

// Status returns the current state. The result has the type Status.
func (s *Server) Status() any {
	s.refresh() // the status must not be older than the request
	s.mu.Lock()
	defer s.mu.Unlock()
	st := Status{
		MasterName: s.cfg.MasterName,
		Down:       !s.state.hasMaster || s.state.down,
		Epoch:      s.state.view.Term,
		Sentinels:  len(s.state.otherSentinels()) + 1,
		Clients:    s.clients.Count(),
		Accepted:   s.accepted.Load(),
		Refused:    s.refused.Load(),
		Commands:   s.commands.Load(),
	}
	if s.state.hasMaster {
		st.Master, st.Replicas = s.state.master.addr(), len(s.state.replicas())
	}
	return st
}
