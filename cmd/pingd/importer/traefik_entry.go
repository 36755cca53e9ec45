package importer

import (
	"slices"
	"strings"
)

// entry is a setting of Traefik or a group of them, whether it stands in YAML, TOML, a label or a flag.
type entry struct {
	place
	key, value string // an item of a list has no key, or [0] in labels and flags
	kids       []*entry
}

// maxEntries bounds the entries that aliases of YAML add.
const maxEntries = 100_000

// at returns the entry below some names, whose case does not count; nil if there is none.
func (e *entry) at(keys ...string) *entry {
	for _, key := range keys {
		if e == nil {
			return nil
		}
		i := slices.IndexFunc(e.kids, func(k *entry) bool { return strings.EqualFold(k.key, key) })
		if i < 0 {
			return nil
		}
		e = e.kids[i]
	}
	return e
}

// text returns the value below some names; empty if there is none.
func (e *entry) text(keys ...string) string {
	if e = e.at(keys...); e == nil {
		return ""
	}
	return e.value
}

// all returns the entries below some names.
func (e *entry) all(keys ...string) []*entry {
	if e = e.at(keys...); e == nil {
		return nil
	}
	return e.kids
}

// on reports whether something is there and not switched off.
func (e *entry) on(keys ...string) bool {
	e = e.at(keys...)
	return e != nil && !strings.EqualFold(e.value, "false")
}

// isItem reports whether e is one of a list.
func (e *entry) isItem() bool { return e.key == "" || e.key[0] == '[' }

// list returns the texts of a list, which labels and flags write as one text.
func (e *entry) list(keys ...string) (all []string) {
	if e = e.at(keys...); e == nil {
		return nil
	}
	for text := range strings.SplitSeq(e.value, ",") {
		if text = strings.TrimSpace(text); text != "" {
			all = append(all, text)
		}
	}
	for _, k := range e.kids {
		if k.isItem() && k.value != "" {
			all = append(all, k.value)
		}
	}
	return all
}

// kid returns the entry of a name directly below e, which it makes if there is none.
func (e *entry) kid(at place, key string) *entry {
	k := e.at(key)
	if k == nil {
		k = &entry{place: at, key: key}
		e.kids = append(e.kids, k)
	}
	return k
}

// put returns the entry at a path of names, which it makes if there is none. In a list it is the last item.
func (e *entry) put(at place, path []string) *entry {
	for _, key := range path[:min(len(path), maxDepth)] {
		next := e.kid(at, key)
		if n := len(next.kids); n > 0 && next.kids[n-1].key == "" && key != "" {
			next = next.kids[n-1]
		}
		e = next
	}
	return e
}

// set sets a label or flag such as entrypoints.web.http.tls.domains[0].main.
func (e *entry) set(at place, name, value string) {
	e = e.put(at, strings.Split(strings.ReplaceAll(name, "[", ".["), "."))
	e.value, e.place = value, at
}

// merge adds the entries of another file.
func (e *entry) merge(other *entry) {
	if e.value == "" {
		e.value = other.value
	}
	for _, k := range other.kids {
		if own := e.at(k.key); own != nil && !k.isItem() {
			own.merge(k)
		} else {
			e.kids = append(e.kids, k)
		}
	}
}

// each calls do with all texts in e, which it may change.
func (e *entry) each(do func(*string)) {
	do(&e.key)
	do(&e.value)
	for _, k := range e.kids {
		k.each(do)
	}
}

// copied returns a copy of e; nil if it has more entries than are left.
func (e *entry) copied(left *int) *entry {
	if *left--; *left < 0 {
		return nil
	}
	c := *e
	c.kids = nil
	for _, k := range e.kids {
		if k = k.copied(left); k == nil {
			return nil
		}
		c.kids = append(c.kids, k)
	}
	return &c
}
