package importer

import (
	"regexp"
	"slices"
	"strings"
)

// findAnchors records the nodes below n that have a YAML anchor, such as "environment: &shared".
func findAnchors(n *node, anchors map[string]*node) {
	if name, ok := strings.CutPrefix(n.value, "&"); ok {
		name, _, _ = strings.Cut(name, " ")
		anchors[name] = n
	}
	for _, kid := range n.kids {
		findAnchors(kid, anchors)
	}
}

// resolved returns a node with its YAML alias (*name) or merge key (<<: *name) replaced by the
// anchored content. It does not resolve the nodes further down.
func (c *composeFile) resolved(n *node) *node {
	return c.resolve(n, map[*node]bool{})
}

// resolve implements resolved. It visits each anchor once, because anchors may refer to each other.
func (c *composeFile) resolve(n *node, visited map[*node]bool) *node {
	follow := func(alias string) *node {
		name, isAlias := strings.CutPrefix(alias, "*")
		target := c.anchors[name]
		if !isAlias || target == nil || visited[target] {
			return nil
		}
		visited[target] = true
		return c.resolve(target, visited)
	}
	if target := follow(n.value); target != nil {
		target.key = n.key
		return target
	}
	result := *n
	if strings.HasPrefix(n.value, "&") {
		_, result.value, _ = strings.Cut(n.value, " ")
	}
	result.kids = slices.DeleteFunc(slices.Clone(n.kids), func(kid *node) bool { return kid.key == "<<" })
	for _, alias := range n.child("<<").list() {
		target := follow(alias)
		if target == nil {
			continue
		}
		for _, kid := range target.kids {
			if result.child(kid.key).key == "" {
				result.kids = append(result.kids, kid)
			}
		}
	}
	return &result
}

// anchorOrAlias matches the definition or the use of an anchor.
var anchorOrAlias = regexp.MustCompile(`(?:: |- |\[|, )([&*])([\w-]+)`)

// checkAnchors reports the aliases in the new file whose anchors were part of a replaced service.
func (c *composeFile) checkAnchors(lines []string) {
	defined := map[string]bool{}
	for _, line := range lines {
		for _, m := range anchorOrAlias.FindAllStringSubmatch(withoutComment(line), -1) {
			sign, name := m[1], m[2]
			if sign == "&" {
				defined[name] = true
			} else if anchor := c.anchors[name]; anchor != nil && !defined[name] {
				c.miss(place{line: anchor.from + 1}, "&"+name, "the anchor was in a service that is replaced: copy its content to where *"+name+" is used")
			}
		}
	}
}
