package value

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

// expiringField is the expected state of a hash field.
type expiringField struct {
	val string
	at  int64
}

// checkExpiring compares a hash, and its view at the time now, with the model m.
func checkExpiring(t *rapid.T, v *Hash, m map[string]expiringField, now int64) {
	got, first, visible := map[string]expiringField{}, int64(0), 0
	v.Each(func(f Field) { got[string(f.Name())] = expiringField{string(f.Value()), v.Expiry(f.Name())} })
	if !maps.Equal(got, m) || v.Len() != len(m) {
		t.Fatalf("%d fields %.300v, want %.300v", v.Len(), got, m)
	}
	view := v.At(now)
	for name, f := range m {
		if f.at != 0 && (first == 0 || f.at < first) {
			first = f.at
		}
		val, has := view.Get([]byte(name))
		expired := f.at != 0 && f.at <= now
		if has == expired || (has && string(val) != f.val) {
			t.Fatalf("%s expires at %d; visible at %d: %v", name, f.at, now, has)
		}
		if has {
			visible++
		}
	}
	if v.NextExpiry() != first || view.Len() != visible || (v.Kind() == KindExpiringHash) != (first != 0) {
		t.Fatalf("next expiry %d, %d fields at %d, want %d, %d", v.NextExpiry(), view.Len(), now, first, visible)
	}
	fields, next := view.Scan(nil, 0, 10_000)
	if len(fields) != visible || next != 0 || len(view.Sample(10_000, func() uint64 { return 7 })) != visible {
		t.Fatalf("%d fields in a scan, want %d", len(fields), visible)
	}
	if visible > 0 {
		if f := m[string(view.Random(func() uint64 { return uint64(now) }).Name())]; f.at != 0 && f.at <= now {
			t.Fatal("a random field has expired")
		}
	}
}

// TestExpiringHashAgainstModel changes fields and their expiry times at random. Clones must be
// independent of each other, and each hash must survive a snapshot.
func TestExpiringHashAgainstModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		hashes, models := []*Hash{NewHash()}, []map[string]expiringField{{}}
		spread := rapid.SampledFrom([]int{4, 90, 400}).Draw(t, "spread")
		now := int64(0)
		for round := range rapid.IntRange(1, 8).Draw(t, "rounds") {
			i := rapid.IntRange(0, len(hashes)-1).Draw(t, "which")
			v, m := hashes[i], models[i]
			if round > 0 && rapid.Bool().Draw(t, "clone") {
				hashes, models = append(hashes, v.Clone().(*Hash)), append(models, maps.Clone(m))
			}
			for j := range spread {
				name := fmt.Sprint("f", (round*13+j*7)%spread)
				old, has := m[name]
				switch at := int64(1 + (round*31+j*17)%100); rapid.SampledFrom([]string{"set", "update", "expire", "persist", "delete", "keep"}).Draw(t, "what") {
				case "set":
					old = expiringField{val: strings.Repeat("s", j%70)}
					v.Set([]byte(name), []byte(old.val))
					m[name] = old
				case "update":
					old.val = "updated"
					v.Update([]byte(name), []byte(old.val))
					m[name] = old
				case "expire":
					if has {
						old.at = at
						v.Expire([]byte(name), at)
						m[name] = old
					}
				case "persist":
					if has {
						old.at = 0
						v.Expire([]byte(name), 0)
						m[name] = old
					}
				case "delete":
					if v.Delete([]byte(name)) != has {
						t.Fatalf("Delete(%s) is wrong about whether it was there", name)
					}
					delete(m, name)
				}
			}
			checkExpiring(t, v, m, now)
			now = int64(rapid.IntRange(0, 110).Draw(t, "now"))
			if rapid.Bool().Draw(t, "delete expired fields") {
				n := len(m)
				maps.DeleteFunc(m, func(_ string, f expiringField) bool { return f.at != 0 && f.at <= now })
				if got := v.DeleteExpired(now, n+1); got != n-len(m) {
					t.Fatalf("%d fields expired at %d, want %d", got, now, n-len(m))
				}
			}
		}
		for i, v := range hashes {
			checkExpiring(t, v, models[i], now)
			if len(models[i]) > 0 {
				checkExpiring(t, roundTrip(t, v).(*Hash), models[i], now)
			}
		}
	})
}
