package acl

import (
	"bytes"
	"slices"
	"sort"
	"strings"

	"pingd/kv/resp/glob"
	"pingd/kv/spec"
)

// This file checks permissions for etcd's API, whose requests name ranges of keys. The client's node
// makes these checks alone, so they are not part of the log format.

// PermitsCommand reports whether the user may run a command with at least some keys.
func (u *User) PermitsCommand(cmd *spec.Command) bool {
	return slices.ContainsFunc(u.selectors, func(s selector) bool { return s.permitsAll([]*spec.Command{cmd}) })
}

// PermitsKey reports whether one selector permits all of cmds, and the given use of a key.
func (u *User) PermitsKey(cmds []*spec.Command, use spec.KeyFlags, key []byte) bool {
	return slices.ContainsFunc(u.selectors, func(s selector) bool {
		return s.permitsAll(cmds) && (s.allKeys || s.permitsKey(key, use))
	})
}

// PermitsRange reports whether one selector permits all of cmds, and the given use of every possible
// key in [from, to). If to is nil, the range has no end.
func (u *User) PermitsRange(cmds []*spec.Command, use spec.KeyFlags, from, to []byte) bool {
	return slices.ContainsFunc(u.selectors, func(s selector) bool {
		return s.permitsAll(cmds) && (s.allKeys || s.coversRange(use, from, to))
	})
}

// permitsAll reports whether the selector permits the commands, regardless of their arguments.
func (s *selector) permitsAll(cmds []*spec.Command) bool {
	return s.allCommands || !slices.ContainsFunc(cmds, func(c *spec.Command) bool { return !s.permitsCommand(c, nil) })
}

// maxCoverWork limits the bytes that coversRange compares and copies for one range, which takes a
// few milliseconds. A pattern such as "????*" would otherwise need billions of steps.
const maxCoverWork = 1 << 20

// coversRange reports whether the selector's patterns together match every key in [from, to).
//
// It walks through the range from its first key. A pattern that ends in * and matches a prefix of
// the current key matches all keys with that prefix, so the walk skips them. Any other pattern
// covers only the current key. The result is false if no pattern matches a key, or if the walk
// needs more than maxCoverWork. The first key must match even if the range is empty.
func (s *selector) coversRange(use spec.KeyFlags, from, to []byte) bool {
	work := 0
	matches := func(pattern string, key []byte) bool {
		matched, compared := glob.MatchWithin([]byte(pattern), key, maxCoverWork-work)
		work += compared + 1
		return matched
	}
	for key := from; work <= maxCoverWork; work += len(key) {
		matched := false
		shortest := len(key) + 1 // the length of the shortest prefix of key whose keys all match
		for _, p := range s.keys {
			if !p.covers(use) || !matches(p.pattern, key) {
				continue
			}
			matched = true
			if endsInWildcard(p.pattern) {
				shortest = sort.Search(shortest, func(n int) bool { return matches(p.pattern, key[:n]) })
			}
		}
		switch {
		case !matched:
			return false
		case shortest > len(key):
			key = append(slices.Clip(key), 0) // the next possible key
		default:
			key = keyAfterPrefix(key[:shortest])
		}
		if key == nil || (to != nil && bytes.Compare(key, to) >= 0) {
			return true
		}
	}
	return false
}

// endsInWildcard reports whether a pattern certainly ends in a * that is neither escaped nor inside
// a character class.
func endsInWildcard(pattern string) bool {
	rest, ok := strings.CutSuffix(pattern, "*")
	if !ok || strings.HasSuffix(rest, `\`) {
		return false
	}
	opening, closing := strings.LastIndexByte(rest, '['), strings.LastIndexByte(rest, ']')
	// After \ or -, a ] may be a member of the class instead of its end.
	return opening < 0 || (closing > opening && rest[closing-1] != '\\' && rest[closing-1] != '-')
}

// keyAfterPrefix returns the first key after all keys with a prefix, or nil if there is none.
func keyAfterPrefix(prefix []byte) []byte {
	for i, c := range slices.Backward(prefix) {
		if c != 0xff {
			return append(slices.Clip(prefix[:i]), c+1)
		}
	}
	return nil
}
