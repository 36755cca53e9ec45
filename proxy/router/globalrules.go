package router

import (
	"bytes"
	"slices"
	"sync"
	"sync/atomic"

	"pingd/proxy/exchange"
)

const (
	// maxConditionalRules limits the "*" routes with conditions to the bits of mergeKey.matched.
	maxConditionalRules = 64
	// maxCachedMerges limits the size of globalRules.merged.
	maxCachedMerges = 4096
)

// conditionalRules are the rules of a "*" route with conditions.
type conditionalRules struct {
	when  *Conditions
	rules *exchange.Rules
}

// globalRules holds the rules of the routes with the pattern "*" (Every), which apply to all
// requests in addition to the rules of the matching route.
//
// The unconditional rules are merged into each route once, by extractGlobalRules. The conditional
// rules depend on the request, so they are merged on demand and the results are cached.
type globalRules struct {
	unconditional *exchange.Rules // nil if there are none
	conditional   []conditionalRules
	// routeRules maps the rules of a route, merged with unconditional, back to the route's own rules.
	routeRules map[*exchange.Rules]*exchange.Rules
	merged     sync.Map     // cache from mergeKey to *exchange.Rules
	mergeCount atomic.Int64 // number of cache misses
}

// mergeKey identifies the rules of a route combined with a subset of the conditional rules.
type mergeKey struct {
	rules   *exchange.Rules
	matched uint64 // bit i is set if the request matches conditional[i]
}

// extractGlobalRules removes the "*" routes from c and merges their unconditional rules into the
// remaining routes and the default service. It copies the services that it changes.
func (c *Config) extractGlobalRules() *globalRules {
	e := &globalRules{routeRules: map[*exchange.Rules]*exchange.Rules{}}
	for _, r := range c.Routes {
		switch {
		case r.Pattern != Every:
		case r.If != nil && len(e.conditional) < maxConditionalRules:
			e.conditional = append(e.conditional, conditionalRules{r.If, r.To.Rules})
		case r.If == nil && e.unconditional == nil:
			e.unconditional = r.To.Rules
		}
	}
	if e.unconditional == nil && e.conditional == nil {
		return e
	}
	c.Routes = slices.DeleteFunc(slices.Clone(c.Routes), func(r Route[*Service]) bool { return r.Pattern == Every })
	for i := range c.Routes {
		to := *c.Routes[i].To
		own := to.Rules
		to.Rules = mergeRules(own, e.unconditional)
		e.routeRules[to.Rules] = own
		c.Routes[i].To = &to
	}
	if c.Default != nil {
		to := *c.Default
		to.Rules = e.unconditional
		c.Default = &to
	}
	e.routeRules[e.unconditional] = nil
	return e
}

// mergeRules returns r combined with common, where r takes precedence. Both may be nil.
func mergeRules(r, common *exchange.Rules) *exchange.Rules {
	if common == nil {
		return r
	}
	return r.Over(common)
}

// addConditional returns rules combined with the conditional rules that the request matches. The
// route's own rules take precedence, then the conditional rules, then the unconditional rules.
func (e *globalRules) addConditional(rules *exchange.Rules, q *exchange.Query, target []byte) *exchange.Rules {
	path, _, _ := bytes.Cut(target, []byte("?"))
	key := mergeKey{rules: rules}
	for i := range e.conditional {
		if e.conditional[i].when.match(q, path) {
			key.matched |= 1 << i
		}
	}
	if key.matched == 0 {
		return rules
	}
	if known, ok := e.merged.Load(key); ok {
		return known.(*exchange.Rules)
	}
	all := e.routeRules[rules]
	for i := range e.conditional {
		if key.matched>>i&1 == 1 {
			all = mergeRules(all, e.conditional[i].rules)
		}
	}
	all = mergeRules(all, e.unconditional)
	if e.mergeCount.Add(1) <= maxCachedMerges {
		e.merged.Store(key, all)
	}
	return all
}
