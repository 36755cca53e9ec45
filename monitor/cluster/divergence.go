package cluster

// divergenceVerdict returns the verdict for stores that hold different data, or the zero Verdict if
// no difference is known. A store has diverged if its data differs from the data of a majority, and
// is then rebuilt. It is disputed if no majority agrees, which needs an operator.
func (s *State) divergenceVerdict() Verdict {
	var disputed, diverged []string
	for i := range s.Stores {
		switch st := &s.Stores[i]; {
		case !st.Alive:
		case st.Disputed:
			disputed = append(disputed, st.Name)
		case st.Diverged:
			diverged = append(diverged, st.Name)
		}
	}
	switch {
	case disputed != nil:
		return Verdict{Word: Degraded, Headline: "The stores hold different data", Why: "no majority agrees, and clients may get wrong data: pingd check --cluster explains how to fix it"}
	case diverged != nil:
		return Verdict{Word: Degraded, Headline: "The data of " + joinNames(diverged) + " has diverged", Why: "the other stores serve until it is rebuilt"}
	}
	return Verdict{}
}
