package value

import (
	"cmp"

	"pingd/kv/engine/ranktree"
)

// Producers is the state of XADD's IDMP and IDMPAUTO options. A producer gives each entry a name
// (the idempotent ID), and the stream remembers recent names, so that a retried XADD does not add
// the entry twice. The zero value is empty and uses Redis's default limits.
type Producers struct {
	Seconds          int64 // how long a name is remembered; 0 if both limits are the defaults
	NamesPerProducer int64 // how many names are remembered per producer; 0 as for Seconds

	byName, byAge ranktree.Tree[namedEntry] // both are sorted by producer first
}

// These are Redis's defaults and maximums for Seconds and NamesPerProducer.
const (
	defaultSeconds, MaxSeconds = 100, 86_400
	defaultNames, MaxNames     = 100, 10_000
)

// hasCustomLimits reports whether the limits differ from the defaults.
func (p *Producers) hasCustomLimits() bool { return p.Seconds != 0 }

// setLimits sets the limits. It returns false if they are out of range.
func (p *Producers) setLimits(seconds, names int64) bool {
	if seconds < 1 || seconds > MaxSeconds || names < 1 || names > MaxNames {
		return false
	}
	p.Seconds, p.NamesPerProducer = seconds, names
	if seconds == defaultSeconds && names == defaultNames {
		p.Seconds, p.NamesPerProducer = 0, 0
	}
	return true
}

// namedEntry records the name that a producer gave to an entry.
type namedEntry struct {
	producer, name string
	entry          StreamID
}

// Count implements ranktree.Item.
func (p namedEntry) Count() int { return 1 }

// Size implements ranktree.Item.
func (p namedEntry) Size() int { return namedEntryOverhead + len(p.producer) + len(p.name) }

const namedEntryOverhead = 48

func (p namedEntry) compareNames(other namedEntry) int {
	return cmp.Or(cmp.Compare(p.producer, other.producer), cmp.Compare(p.name, other.name))
}

func (p namedEntry) compareAges(other namedEntry) int {
	return cmp.Or(cmp.Compare(p.producer, other.producer), p.entry.Compare(other.entry))
}

// seekNamedEntry returns the position of the first record in t that does not sort before p.
func seekNamedEntry(t *ranktree.Tree[namedEntry], p namedEntry, compare func(a, b namedEntry) int) int {
	return t.Search(func(other namedEntry) bool { return compare(other, p) >= 0 })
}

func (p *Producers) clone() Producers {
	c := *p
	c.byName, c.byAge = p.byName.Clone(), p.byAge.Clone()
	return c
}

func (p *Producers) isZero() bool { return !p.hasCustomLimits() && p.byName.Count() == 0 }

// size is the approximate size in bytes.
func (p *Producers) size() int { return 2 * p.byName.Size() }

// expired reports whether the name of an entry has expired at now. Its age follows from the time in
// the entry's ID.
func (p *Producers) expired(entry StreamID, now int64) bool {
	return int64(entry.MS)+1000*cmp.Or(p.Seconds, defaultSeconds) <= now
}

// Find returns the ID of the entry that a producer added under a name. ok is false if the name is
// unknown or has expired at now (unix ms).
func (p *Producers) Find(producer, name []byte, now int64) (entry StreamID, ok bool) {
	found, ok := p.find(namedEntry{producer: string(producer), name: string(name)})
	return found.entry, ok && !p.expired(found.entry, now)
}

func (p *Producers) find(record namedEntry) (found namedEntry, ok bool) {
	if at := seekNamedEntry(&p.byName, record, namedEntry.compareNames); at < p.byName.Count() {
		found, _ = p.byName.Find(at)
		ok = found.compareNames(record) == 0
	}
	return found, ok
}

// Add records the name of a new entry and prunes the producer's old names. It also prunes the next
// producer in the tree, so that the names of idle producers are eventually removed.
func (p *Producers) Add(producer, name []byte, entry StreamID, now int64) {
	record := namedEntry{producer: string(producer), name: string(name), entry: entry}
	if old, has := p.find(record); has {
		p.remove(old)
	}
	p.insert(record)
	next := p.prune(record.producer, now)
	if p.byAge.Count() == 0 { // even the new name had expired
		return
	}
	if next == p.byAge.Count() {
		next = 0
	}
	other, _ := p.byAge.Find(next)
	p.prune(other.producer, now)
}

func (p *Producers) insert(record namedEntry) {
	p.byName.Insert(seekNamedEntry(&p.byName, record, namedEntry.compareNames), record)
	p.byAge.Insert(seekNamedEntry(&p.byAge, record, namedEntry.compareAges), record)
}

func (p *Producers) remove(record namedEntry) {
	at := seekNamedEntry(&p.byName, record, namedEntry.compareNames)
	p.byName.Delete(at, at+1)
	at = seekNamedEntry(&p.byAge, record, namedEntry.compareAges)
	p.byAge.Delete(at, at+1)
}

// prune removes the names of a producer that have expired or exceed the limit. It returns the
// position in byAge after the producer's remaining names.
func (p *Producers) prune(producer string, now int64) (next int) {
	first := seekNamedEntry(&p.byAge, namedEntry{producer: producer}, namedEntry.compareAges)
	next = seekNamedEntry(&p.byAge, namedEntry{producer: producer, entry: MaxStreamID}, namedEntry.compareAges)
	for ; first < next; next-- {
		oldest, _ := p.byAge.Find(first)
		if int64(next-first) <= cmp.Or(p.NamesPerProducer, defaultNames) && !p.expired(oldest.entry, now) {
			break
		}
		p.remove(oldest)
	}
	return next
}

// Configure sets the limits. An argument of 0 keeps that limit. If a limit changes, all names are
// forgotten.
func (p *Producers) Configure(seconds, names int64) {
	old := *p
	p.setLimits(cmp.Or(seconds, p.Seconds, defaultSeconds), cmp.Or(names, p.NamesPerProducer, defaultNames))
	if p.Seconds != old.Seconds || p.NamesPerProducer != old.NamesPerProducer {
		*p = Producers{Seconds: p.Seconds, NamesPerProducer: p.NamesPerProducer}
	}
}
