package router

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"pingd/proxy/exchange"
)

// Closure is a host and path that is closed for maintenance.
type Closure struct {
	// At is a host and path in the syntax of a route, such as "shop.example.org/", or "/" for
	// everything.
	At string `json:"at"`
	// Except lists client addresses and networks that are still served.
	Except []string `json:"except,omitempty"`
}

// closureSet holds the closures in effect. Its table maps each closed host and path to the client
// networks that are exempt.
type closureSet struct {
	list  []Closure
	table *table[[]netip.Prefix]
}

// parse converts c to an entry of a closureSet's table. The entry's pattern is the closed host and
// path, and its value (To) lists the exempt networks.
func (c *Closure) parse() (r Route[[]netip.Prefix], err error) {
	if r.Pattern, err = ParsePattern(c.At); err != nil {
		return r, err
	}
	// Except has the syntax of the route option if-client, so use that option's parser.
	var exempt Conditions
	if len(c.Except) > 0 {
		_, err = exempt.setOption("if-client", strings.Join(c.Except, ","))
	}
	r.To = exempt.clients
	return r, err
}

// Normalize validates c and returns it with At in canonical form.
func (c Closure) Normalize() (Closure, error) {
	r, err := c.parse()
	if err != nil {
		return c, err
	}
	c.At = r.Pattern.String()
	return c, nil
}

// SetClosures replaces the list of hosts and paths that are closed for maintenance. It skips
// invalid closures and returns an error for each of them.
func (r *Router) SetClosures(list []Closure) (errs []error) {
	set := &closureSet{}
	var entries []Route[[]netip.Prefix]
	for _, c := range list {
		e, err := c.parse()
		if err == nil && slices.ContainsFunc(entries, func(o Route[[]netip.Prefix]) bool { return o.Pattern == e.Pattern }) {
			err = ErrDuplicateRoute
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("%q: %w", c.At, err))
			continue
		}
		set.list = append(set.list, c)
		entries = append(entries, e)
	}
	if len(entries) == 0 {
		r.closed.Store(nil)
		return errs
	}
	set.table, _ = newTable(entries) // cannot fail: duplicates were skipped above
	r.closed.Store(set)
	return errs
}

// Closures returns the closures in effect. The result is never nil.
func (r *Router) Closures() []Closure {
	if set := r.closed.Load(); set != nil {
		return set.list
	}
	return []Closure{}
}

// blocks reports whether the request is for a closed host and path, and its client is not exempt.
func (c *closureSet) blocks(q *exchange.Query, path []byte) bool {
	exempt, ok := c.table.Match(q.Request.Host(q.Buf), path, q)
	return ok && !inNetworks(exempt, q.Client)
}

// inNetworks reports whether client, an IP address as text, is in one of the networks.
func inNetworks(networks []netip.Prefix, client []byte) bool {
	addr, err := netip.ParseAddr(string(client))
	return err == nil && slices.ContainsFunc(networks, func(p netip.Prefix) bool { return p.Contains(addr) })
}
