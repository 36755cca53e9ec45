package server

import (
	"cmp"

	"pingd/kv/engine"
)

// applyMemoryLimit passes the maxmemory settings to the engine, and limits what clients have yet to
// read, which may be a share of maxmemory.
func (s *Server) applyMemoryLimit() {
	s.replies.limit.Store(cmp.Or(s.settings.Share("maxmemory-clients"), s.replies.normal))
	s.cfg.Store.Engine().SetLimit(engine.Limit{
		Bytes:   s.settings.Int("maxmemory"),
		Policy:  s.settings.Get("maxmemory-policy"),
		Samples: int(s.settings.Int("maxmemory-samples")),

		BudgetSteps: s.settings.Int("store-budget-steps"),
		BudgetBytes: s.settings.Int("store-budget-memory"),
	})
}
