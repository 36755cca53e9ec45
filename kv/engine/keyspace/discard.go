package keyspace

import "pingd/kv/engine/dedup"

// Discard drops the state of a store that is no longer used. It takes the lock itself.
func (s *Store) Discard() {
	s.Lock()
	defer s.Unlock()
	s.state = state{Tokens: dedup.New(s.maxTokens)}
}
