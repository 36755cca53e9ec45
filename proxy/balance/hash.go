package balance

import "math"

// Hash picks the same member for the same key as long as that member is usable. It implements
// weighted rendezvous hashing: each member draws a pseudo-random number from the key and its own
// ID, and the highest weighted draw wins.
//
// Adding or removing a member moves only that member's share of the keys, which HAProxy calls
// "hash-type consistent". Unlike with a hash ring, the shares match the weights exactly. Proxies
// that use the same IDs agree without communicating.
//
// Create a Hash with NewHash. It is not safe for concurrent use.
type Hash[T comparable] struct {
	members[T]
	id     func(T) uint64
	groups []weightGroup[T]
	cache  []cachedPick[T] // indexed by a hash of the key; nil if there are few members
}

// cachedPick is the member that wins for a key when no member is skipped.
type cachedPick[T comparable] struct {
	key   uint64
	item  T
	known bool
}

// cacheSize is the number of entries in Hash.cache.
const cacheSize = 1024

// weightGroup holds the members of one weight. Within a group the highest draw wins, so only one
// logarithm for each group is needed.
type weightGroup[T comparable] struct {
	weight int
	ids    []uint64 // a separate slice, because each pick reads all of them
	items  []T
}

// NewHash returns a Hash without members. id returns a stable number for an item, such as a
// hash of its name.
func NewHash[T comparable](id func(T) uint64) *Hash[T] { return &Hash[T]{id: id} }

// rebuild regroups the members and clears the cache.
func (h *Hash[T]) rebuild() {
	h.changed, h.groups = false, nil
	if len(h.list) <= refreshPerPick { // so few members that examining all of them is cheap
		h.cache = nil
	} else if h.cache == nil {
		h.cache = make([]cachedPick[T], cacheSize)
	} else {
		clear(h.cache)
	}
	groupIndex := map[int]int{} // by weight
	for _, m := range h.list {
		if m.weight == 0 {
			continue
		}
		i, known := groupIndex[m.weight]
		if !known {
			i = len(h.groups)
			groupIndex[m.weight] = i
			h.groups = append(h.groups, weightGroup[T]{weight: m.weight})
		}
		g := &h.groups[i]
		g.ids, g.items = append(g.ids, Mix(h.id(m.item))), append(g.items, m.item)
	}
}

// Pick returns the member for key among those that usable accepts. ok is false if there is none. A
// pick takes a few nanoseconds for each member, or a few in total if the key is cached. A result is
// cached only if usable rejected no member, so that a key returns to its own member once that
// member is usable again.
func (h *Hash[T]) Pick(key uint64, usable func(T) bool) (item T, ok bool) {
	if h.changed {
		h.rebuild()
	}
	if h.cache == nil {
		return h.pickAmongAll(key, usable)
	}
	cached := &h.cache[Mix(key)%cacheSize]
	if cached.known && cached.key == key && usable(cached.item) {
		return cached.item, true
	}
	allUsable := true
	item, ok = h.pickAmongAll(key, func(i T) bool {
		good := usable(i)
		allUsable = allUsable && good
		return good
	})
	if ok && allUsable {
		*cached = cachedPick[T]{key: key, item: item, known: true}
	}
	return item, ok
}

// pickAmongAll is Pick without the cache. It finds the highest draw in each weight group, and
// compares the groups by the weighted scores of those draws.
func (h *Hash[T]) pickAmongAll(key uint64, usable func(T) bool) (item T, ok bool) {
	var (
		bestScore float64
		bestDraw  uint64 // the draw of item
	)
	for i := range h.groups {
		g := &h.groups[i]
		highest := uint64(0) // a lower draw cannot win
		if ok {
			highest = minWinningDraw(bestScore, g.weight)
		}
		best := -1
		for k, id := range g.ids {
			if d := Mix(key ^ id); d >= highest && usable(g.items[k]) {
				best, highest = k, d
			}
		}
		if best < 0 {
			continue
		}
		if len(h.groups) == 1 {
			return g.items[best], true
		}
		score := weightedScore(highest, g.weight)
		if !ok || score > bestScore || (score == bestScore && highest > bestDraw) {
			item, ok = g.items[best], true
			bestScore, bestDraw = score, highest
		}
	}
	return item, ok
}

// weightedScore turns a uniform draw into the score -w / ln(u), with u in (0, 1). With this
// formula, the probability that a member has the highest score is proportional to its weight w.
func weightedScore(drawn uint64, weight int) float64 {
	u := (float64(drawn>>11) + 0.5) / (1 << 53) // the top 53 bits, which a float64 holds exactly
	return -float64(weight) / math.Log(u)
}

// minWinningDraw returns a draw below which weightedScore is less than score. It errs on the low
// side, because logarithms are rounded.
func minWinningDraw(score float64, weight int) uint64 {
	u := math.Exp(-float64(weight) / score)
	return uint64(max(0, u*(1<<53)-8)) << 11 // the inverse of weightedScore, less a margin of 8
}

// Mix spreads the bits of n over all 64 (the finalizer of SplitMix64), so that similar
// numbers give unrelated results.
func Mix(n uint64) uint64 {
	n += 0x9e3779b97f4a7c15
	n = (n ^ n>>30) * 0xbf58476d1ce4e5b9
	n = (n ^ n>>27) * 0x94d049bb133111eb
	return n ^ n>>31
}
