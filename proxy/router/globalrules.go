package router

import (
	"bytes"
	"slices"
	"sync"
	"sync/atomic"

	"pingd/proxy/exchange"
)

// Rules (exchange.Rules) are the options of a route that modify its requests and responses, such as
// added headers, a body size limit or timeouts. This file adds the rules of "*" routes to all others.
const (
	// maxConditionalRules limits the number of "*" routes with conditions, because each needs one
	// bit of mergeKey.matched.
	maxConditionalRules = 64
	// maxCachedMerges limits the size of globalRules.merged.
	maxCachedMerges = 4096
)

// conditionalRules are the rules of a "*" route with conditions.
type conditionalRules struct {
	when  *Conditions
	rules *exchange.Rules
}

// globalRules holds the rules of the routes with the pattern "*" (GlobalPattern), which apply to
// all requests in addition to the rules of the matching route.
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
	g := &globalRules{routeRules: map[*exchange.Rules]*exchange.Rules{}}
	for _, r := range c.Routes {
		switch {
		case r.Pattern != GlobalPattern:
		case r.If != nil && len(g.conditional) < maxConditionalRules:
			g.conditional = append(g.conditional, conditionalRules{when: r.If, rules: r.To.Rules})
		case r.If == nil && g.unconditional == nil:
			g.unconditional = r.To.Rules
		}
	}
	if g.unconditional == nil && g.conditional == nil {
		return g
	}
	c.Routes = slices.DeleteFunc(slices.Clone(c.Routes), func(r Route[*Service]) bool { return r.Pattern == GlobalPattern })
	for i := range c.Routes {
		service := *c.Routes[i].To
		own := service.Rules
		service.Rules = mergeRules(own, g.unconditional)
		g.routeRules[service.Rules] = own
		c.Routes[i].To = &service
	}
	if c.Default != nil {
		service := *c.Default
		service.Rules = g.unconditional
		c.Default = &service
	}
	g.routeRules[g.unconditional] = nil
	return g
}

// mergeRules returns r combined with common, where r takes precedence. Both may be nil.
func mergeRules(r, common *exchange.Rules) *exchange.Rules {
	if common == nil {
		return r
	}
	return r.WithDefaults(common)
}

// addConditional returns rules combined with the conditional rules that the request matches. The
// route's own rules take precedence, then the conditional rules, then the unconditional rules.
func (g *globalRules) addConditional(rules *exchange.Rules, q *exchange.Query, target []byte) *exchange.Rules {
	path, _, _ := bytes.Cut(target, []byte("?"))
	key := mergeKey{rules: rules}
	for i := range g.conditional {
		if g.conditional[i].when.match(q, path) {
			key.matched |= 1 << i
		}
	}
	if key.matched == 0 {
		return rules
	}
	if known, ok := g.merged.Load(key); ok {
		return known.(*exchange.Rules)
	}
	all := g.routeRules[rules]
	for i := range g.conditional {
		if key.matched>>i&1 == 1 {
			all = mergeRules(all, g.conditional[i].rules)
		}
	}
	all = mergeRules(all, g.unconditional)
	if g.mergeCount.Add(1) <= maxCachedMerges {
		g.merged.Store(key, all)
	}
	return all
}
