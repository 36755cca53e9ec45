package server

import (
	"cmp"

	"pingd/kv/engine"
)

// applyMemoryLimit passes the memory settings to the engine. The two store-budget settings limit
// the work and the memory of a single command.
//
// It also sets the limit on the replies that clients have not read, because that limit,
// maxmemory-clients, may be a percentage of maxmemory.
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
