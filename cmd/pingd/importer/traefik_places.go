package importer

import (
	"cmp"
	"slices"
	"strings"
)

// routePlace is the host and path of a route.
type routePlace struct{ host, dir string }

// places writes the routes. pingd prefers the more exact host, then the longer path, and Traefik the first rule: where
// that is another one, the earlier rule has a route at the place of the later one, too.
func (t *traefik) places() {
	var hosts, dirs []string
	for _, r := range t.rules {
		hosts, dirs = append(hosts, r.host), append(dirs, r.dir)
	}
	shorter := func(a, b string) int { return cmp.Or(cmp.Compare(len(a), len(b)), strings.Compare(a, b)) }
	slices.SortFunc(hosts, func(a, b string) int {
		exact := func(h string) int { return len(strings.TrimLeft(h[:min(1, len(h))], "*")) }
		return cmp.Or(cmp.Compare(exact(a), exact(b)), shorter(a, b))
	})
	hosts = slices.Compact(hosts)
	slices.SortFunc(dirs, shorter)
	dirs = slices.Compact(dirs)
	if len(hosts)*len(dirs)*len(t.rules) > maxPlaces {
		t.miss(place{}, "(all routers)", tooMany)
		return
	}
	written := map[routePlace][]int{}
	for _, host := range hosts {
		for _, dir := range dirs {
			at := routePlace{host, dir}
			all := t.reach(at)
			n := 0
			for n < len(all) && !slices.Equal(all, t.order(at, append(slices.Clone(all[:n]), t.behind(at, hosts, dirs, written)...))) {
				n++
			}
			written[at] = all[:n]
		}
	}
	for _, host := range t.byRouter(hosts) {
		for _, dir := range dirs {
			for _, i := range written[routePlace{host, dir}] {
				t.add("route", t.rules[i].at(routePlace{host, dir}))
			}
		}
	}
}

// maxPlaces bounds the work for the places of routes.
const maxPlaces = 1 << 22

// byRouter puts hosts into the order of their routers in the file.
func (t *traefik) byRouter(hosts []string) []string {
	line := map[string]place{}
	for _, r := range t.rules {
		if first, ok := line[r.host]; !ok || r.place.file == first.file && r.place.line < first.line {
			line[r.host] = r.place
		}
	}
	slices.SortStableFunc(hosts, func(a, b string) int {
		return cmp.Or(strings.Compare(line[a].file, line[b].file), cmp.Compare(line[a].line, line[b].line))
	})
	return hosts
}

// conditionsAt returns what a rule demands beyond a place; ok is false if it is for no request there.
func (r *traefikRule) conditionsAt(at routePlace) (options []string, ok bool) {
	ok = r.host == at.host || covers(r.host, at.host)
	if r.dir != "" {
		return r.options, ok && strings.HasPrefix(at.dir+"/", r.dir+"/")
	}
	return r.options, ok && (at.dir == "" || pathsOf(r.match) == "" || mayBeBelow(pathsOf(r.match), at.dir+"/"))
}

// reach returns the rules that requests at a place may reach, in the order of Traefik.
func (t *traefik) reach(at routePlace) []int {
	all := make([]int, len(t.rules))
	for i := range all {
		all[i] = i
	}
	return t.order(at, all)
}

// order returns those of some rules that requests at a place reach if they are tried in this order.
func (t *traefik) order(at routePlace, rules []int) (all []int) {
	var before [][]string
	for _, i := range rules {
		options, ok := t.rules[i].conditionsAt(at)
		if !ok || slices.ContainsFunc(before, func(earlier []string) bool {
			return !slices.ContainsFunc(earlier, func(o string) bool { return !slices.Contains(options, o) })
		}) {
			continue
		}
		all, before = append(all, i), append(before, options)
	}
	return all
}

// behind returns the rules whose routes pingd tries after those at a place.
func (t *traefik) behind(at routePlace, hosts, dirs []string, written map[routePlace][]int) (all []int) {
	for _, host := range slices.Backward(hosts) {
		if host != at.host && !covers(host, at.host) {
			continue
		}
		for _, dir := range slices.Backward(dirs) {
			if strings.HasPrefix(at.dir+"/", dir+"/") && (host != at.host || dir != at.dir) {
				all = append(all, written[routePlace{host, dir}]...)
			}
		}
	}
	return all
}

// at returns the rule as a route at a place.
func (r *traefikRule) at(p routePlace) string {
	rest := r.rest
	if strings.HasPrefix(rest, "=") && (r.dir != "" || r.before != "") {
		seen := r.before + strings.TrimPrefix(p.dir, r.dir)
		rest += " path=" + orDefault(seen, "/")
	}
	return pattern(p.host, p.dir) + rest + joined(r.extras) + joined(r.options)
}
