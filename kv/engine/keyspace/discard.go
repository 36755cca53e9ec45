package keyspace

import "pingd/kv/engine/dedup"

// Discard drops the whole state of a store that is no longer used. It locks by itself.
func (s *Store) Discard() {
	s.Lock()
	defer s.Unlock()
	s.state = state{Tokens: dedup.New(s.maxTokens)}
}
