package server

import (
	"cmp"

	"pingd/kv/engine"
)

// applyMemoryLimit passes the memory settings to the engine. It also sets the limit of replyMemory,
// because maxmemory-clients may be a percentage of maxmemory.
func (s *Server) applyMemoryLimit() {
	s.replies.limit.Store(cmp.Or(s.settings.Bytes("maxmemory-clients"), s.replies.defaultLimit))
	s.cfg.Store.Engine().SetLimit(engine.Limit{
		Bytes:   s.settings.Int("maxmemory"),
		Policy:  s.settings.Get("maxmemory-policy"),
		Samples: int(s.settings.Int("maxmemory-samples")),

		BudgetSteps: s.settings.Int("store-budget-steps"),
		BudgetBytes: s.settings.Int("store-budget-memory"),
	})
}
