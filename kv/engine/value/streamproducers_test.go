package value

import (
	"slices"
	"testing"

	"pgregory.net/rapid"
)

// TestProducersAgainstModel records random idempotent IDs. An ID must be found if it is within the
// time limit and among the latest of its producer.
func TestProducersAgainstModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		v := NewStream()
		var model []namedEntry // oldest first
		p := &v.Producers
		p.Configure(2, 3)
		now := int64(10_000)
		for step := range rapid.IntRange(1, 60).Draw(t, "steps") {
			now += rapid.Int64Range(0, 900).Draw(t, "passed")
			producer := rapid.SampledFrom([]string{"p", "q", "pq"}).Draw(t, "producer")
			name := rapid.SampledFrom([]string{"a", "b", "c", "d", ""}).Draw(t, "name")
			record := namedEntry{producer, name, StreamID{uint64(now), uint64(step)}}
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
		if limit := 3 * 3; p.byName.Count() > limit || p.byAge.Count() != p.byName.Count() {
			t.Fatalf("%d names, %d by age", p.byName.Count(), p.byAge.Count())
		}
		p.Configure(2, 3)
		if p.byName.Count() == 0 {
			t.Fatal("the same limits have removed names")
		}
		p.Configure(0, 4)
		if p.byName.Count() != 0 || p.Seconds != 2 {
			t.Fatalf("after changing one limit: %+v", p)
		}
	})
}
