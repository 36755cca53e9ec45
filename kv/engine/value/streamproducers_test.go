package value

import (
	"slices"
	"testing"

	"pgregory.net/rapid"
)

// TestProducersAgainstModel records random idempotent IDs, the names with which producers make XADD
// safe to retry. A name must be found if it is less than 2 seconds old and among the latest 3 of
// its producer.
func TestProducersAgainstModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		v := NewStream()
		var model []namedEntry // oldest first
		p := &v.Producers
		p.Configure(2 /* seconds */, 3 /* names */)
		now := int64(10_000)
		for step := range rapid.IntRange(1, 60).Draw(t, "steps") {
			now += rapid.Int64Range(0, 900).Draw(t, "passed")
			producer := rapid.SampledFrom([]string{"p", "q", "pq"}).Draw(t, "producer")
			name := rapid.SampledFrom([]string{"a", "b", "c", "d", ""}).Draw(t, "name")
			record := namedEntry{producer: producer, name: name, entry: StreamID{MS: uint64(now), Seq: uint64(step)}}
			model = slices.DeleteFunc(model, func(m namedEntry) bool { return int64(m.entry.MS)+2000 <= now })
			at := slices.IndexFunc(model, func(m namedEntry) bool { return m.producer == producer && m.name == name })
			id, has := p.Find([]byte(producer), []byte(name), now)
			if has != (at >= 0) || (has && id != model[at].entry) {
				t.Fatalf("%v: %v, %v; want one of %v", record, id, has, model)
			}
			if has {
				continue
			}
			p.Add([]byte(producer), []byte(name), record.entry, now)
			model = append(model, record)
			sameProducer := func(m namedEntry) bool { return m.producer == producer }
			if n := len(model) - len(slices.DeleteFunc(slices.Clone(model), sameProducer)); n > 3 {
				first := slices.IndexFunc(model, sameProducer)
				model = slices.Delete(model, first, first+1)
			}
			if step%10 == 9 { // continue with a copy from the stored form
				v = roundTrip(t, v).(*Stream)
				p = &v.Producers
			}
		}
		if limit := 3 * 3; p.byName.Count() > limit || p.byAge.Count() != p.byName.Count() { // three producers with three names each
			t.Fatalf("%d names, %d by age", p.byName.Count(), p.byAge.Count())
		}
		p.Configure(2 /* seconds */, 3 /* names */)
		if p.byName.Count() == 0 {
			t.Fatal("the same limits have removed names")
		}
		p.Configure(0 /* keep the seconds */, 4 /* names */)
		if p.byName.Count() != 0 || p.Seconds != 2 {
			t.Fatalf("after changing one limit: %+v", p)
		}
	})
}
