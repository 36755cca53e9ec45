package importer

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"
)

// choice is a line of a "map" or "geo": the requests that have a value.
type choice struct {
	how, key string // as in an "if"; how is empty for all others
	value    string
}

const whyMap = "a route can be for some hosts, paths, methods, headers and networks: give those of each value a route of their own"

// choices returns the lines of a map in the order in which nginx looks at them; ok is false if some are not known.
func choices(m directive) (source string, all []choice, ok bool) {
	source, geo := m.arg(1), m.is("geo")
	if geo && len(m.words) == 2 {
		source = "$remote_addr"
	}
	rank := map[string]int{"=": 0, "~": 1, "~*": 1, "": 2}
	others, names := choice{}, false
	for _, d := range m.block {
		c := choice{how: "=", key: d.arg(0), value: d.arg(1)}
		switch {
		case d.is("hostnames") && len(d.words) == 1:
			names = true
			continue
		case d.is("volatile") && len(d.words) == 1:
			continue
		case len(d.words) != 2 || d.is("include") || geo && (d.is("proxy") || d.is("delete") || d.is("ranges")):
			return "", nil, false
		case d.is("default"):
			others.value = c.value
			continue
		case !geo && strings.HasPrefix(c.key, "~*"):
			c.how, c.key = "~*", c.key[2:]
		case !geo && strings.HasPrefix(c.key, "~"):
			c.how, c.key = "~", c.key[1:]
		}
		if names && c.how == "=" && strings.ContainsAny(c.key[:min(1, len(c.key))]+c.key[max(0, len(c.key)-1):], ".*") {
			return "", nil, false
		}
		all = append(all, c)
	}
	slices.SortStableFunc(all, func(a, b choice) int {
		if geo {
			return bits(b.key) - bits(a.key) // the smallest network counts
		}
		return rank[a.how] - rank[b.how]
	})
	return source, append(together(all), others), true
}

// together joins regular expressions that follow each other and have the same value.
func together(list []choice) (all []choice) {
	for _, c := range list {
		if i := len(all) - 1; i >= 0 && c.how != "=" && all[i].how == c.how && all[i].value == c.value {
			all[i].key += "|" + c.key
		} else {
			all = append(all, c)
		}
	}
	return all
}

// bits returns the length of a network's prefix.
func bits(network string) int {
	if p, err := netip.ParsePrefix(network); err == nil {
		return p.Bits()
	}
	return 128
}

// chosen is a value of a map, with the conditions of the routes that have it.
type chosen struct{ options, value string }

// values returns the values of a map for a server; ok is false if the conditions of routes cannot tell them apart.
func (n *nginx) values(s *virtual, m directive, conditions string) (all []chosen, ok bool) {
	source, list, ok := choices(m)
	if !ok || len(list) > maxChoices {
		return nil, false
	}
	left := list[len(list)-1].value
	var rest []chosen
	for _, c := range list[:len(list)-1] {
		some, negated, ok := n.test(s, source, c.how, c.key)
		if !ok {
			return nil, false
		}
		if negated { // requests without a header are those that are left
			rest, left = []chosen{{some[0] + conditions, left}}, c.value
			continue
		}
		for _, o := range some {
			both, possible, ok := alsoFor(conditions, o)
			if !ok {
				return nil, false
			}
			if possible {
				all = append(all, chosen{both, c.value})
			}
		}
	}
	return slices.Concat(all, rest, []chosen{{conditions, left}}), true
}

// maxChoices bounds the lines of a map, maxChosen the routes that all of them make.
const maxChoices, maxChosen = 256, 2000

// alsoFor adds a condition to those of a route, which has one list for each kind; possible is false if no request meets both.
func alsoFor(conditions, option string) (both string, possible, ok bool) {
	key, list, _ := strings.Cut(strings.TrimSpace(option), "=")
	for _, other := range strings.Fields(conditions) {
		k, v, _ := strings.Cut(other, "=")
		switch {
		case k != key || key == "if-header" || v == list:
		case key == "if-method" || key == "if-listener":
			common := slices.DeleteFunc(strings.Split(list, ","), func(one string) bool { return !slices.Contains(strings.Split(v, ","), one) })
			return strings.Replace(conditions, " "+other, " "+key+"="+strings.Join(common, ","), 1), len(common) > 0, true
		default:
			return "", false, false
		}
	}
	if slices.Contains(strings.Fields(conditions), strings.TrimSpace(option)) {
		return conditions, true, true
	}
	return option + conditions, true, true
}

// mapped writes a route for each value of a map that a location uses; done is false if it uses none.
func (n *nginx) mapped(s *virtual, host, path string, l location, conditions string) (done bool) {
	for _, name := range n.mapsOf(s, l) {
		m := n.maps[name]
		all, ok := n.values(s, m, conditions)
		for _, c := range all {
			pass := last(l.block, "proxy_pass").arg(1)
			if to, whole := strings.CutSuffix(substituted(pass, name, c.value), "$request_uri"); to != pass && !whole && c.value != "" {
				_, address, _ := strings.Cut(to, "://")
				ok = ok && !strings.Contains(address, "/") // all requests would go to that path
			}
		}
		if n.chosen += len(all); !ok || n.chosen > maxChosen {
			n.miss(m.place, m.text(), whyMap)
			delete(n.maps, name)
			continue
		}
		for _, c := range all {
			v := *s
			v.block, v.outer, v.ifs = withValue(s.block, name, c.value), withValue(s.outer, name, c.value), withValue(s.ifs, name, c.value)
			some := l
			some.block = withValue(l.block, name, c.value)
			n.route(&v, host, path, some, c.options)
		}
		return true
	}
	return false
}

// substituted replaces a variable in a text.
func substituted(text, name, value string) string {
	return nginxVariable.ReplaceAllStringFunc(text, func(v string) string {
		if strings.Trim(v, "${}") == name {
			return value
		}
		return v
	})
}

// withValue replaces a variable in directives.
func withValue(block []directive, name, value string) []directive {
	if block == nil {
		return nil
	}
	all := make([]directive, 0, len(block))
	for _, d := range block {
		if d.is("if") {
			d.words = slices.Concat([]string{"if", "("}, testOf(d), []string{")"})
		}
		d.words = slices.Clone(d.words)
		for i := range d.words[1:] {
			d.words[i+1] = substituted(d.words[i+1], name, value)
		}
		d.block = withValue(d.block, name, value)
		all = append(all, d)
	}
	return all
}

// testOf returns the words in the parentheses of an "if".
func testOf(d directive) []string {
	words := slices.Clone(d.from(1))
	if len(words) == 0 {
		return nil
	}
	if end := len(words) - 1; words[end] == ")" {
		words = words[:end]
	} else {
		words[end] = strings.TrimSuffix(words[end], ")")
	}
	if len(words) > 0 && words[0] == "(" {
		return words[1:]
	}
	if len(words) > 0 {
		words[0] = strings.TrimPrefix(words[0], "(")
	}
	return words
}

// mapsOf returns the variables of maps that the routes of a location need.
func (n *nginx) mapsOf(s *virtual, l location) (names []string) {
	if len(n.maps) == 0 {
		return nil
	}
	around := inherited(s.block, l.block)
	all := slices.Concat(s.ifs, l.block, around, inherited(s.outer, slices.Concat(l.block, around)))
	if l.first {
		all = s.ifs
	} else if l.block == nil {
		all = append(all, last(s.block, "return"))
	}
	for _, d := range all {
		if d.words == nil || !ofRoutes(d) || d.block != nil && !d.is("if") {
			continue
		}
		for _, inner := range append([]directive{d}, d.block...) {
			for _, name := range n.mapsIn(inner) {
				if !slices.Contains(names, name) {
					names = append(names, name)
				}
			}
		}
	}
	return names
}

// mapsIn returns the variables of maps in a directive that counts for pingd.
func (n *nginx) mapsIn(d directive) (names []string) {
	if nginxNeedless[d.words[0]] || d.is("proxy_set_header") && ownHeaders[strings.ToLower(d.arg(1))] {
		return nil
	}
	for _, v := range nginxVariable.FindAllStringSubmatch(strings.Join(d.words[1:], " "), -1) {
		if name := cmp.Or(v[1], v[2]); n.maps[name].words != nil {
			names = append(names, name)
		}
	}
	return names
}

// ofRoutes reports whether a directive says something about the requests of a location.
func ofRoutes(d directive) bool {
	return (translated[d.words[0]] || d.is("if") || d.is("rewrite")) && !strings.HasPrefix(d.words[0], "ssl")
}

// elsewhere reports the maps whose variables stand where no location has them, such as in limit_req_zone.
func (n *nginx) elsewhere(all []directive) {
	for _, d := range all {
		if d.is("map") || d.is("geo") {
			continue
		}
		if n.elsewhere(d.block); !ofRoutes(d) {
			for _, name := range n.mapsIn(d) {
				n.miss(n.maps[name].place, n.maps[name].text(), whyMap)
			}
		}
	}
}
