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
	value    string
	expireAt int64 // 0 if the field does not expire
}

func (f expiringField) expired(now int64) bool { return f.expireAt != 0 && f.expireAt <= now }

// checkExpiring compares a hash with its model. The hash itself must still hold the fields that have
// expired but have not been deleted, whereas its view at the time now must hide them.
func checkExpiring(t *rapid.T, hash *Hash, model map[string]expiringField, now int64) {
	got := map[string]expiringField{}
	hash.Each(func(f Field) { got[string(f.Name())] = expiringField{string(f.Value()), hash.Expiry(f.Name())} })
	if !maps.Equal(got, model) || hash.Len() != len(model) {
		t.Fatalf("%d fields %.300v, want %.300v", hash.Len(), got, model)
	}

	view := hash.At(now)
	var firstExpiry int64
	visible := 0
	for name, f := range model {
		if f.expireAt != 0 && (firstExpiry == 0 || f.expireAt < firstExpiry) {
			firstExpiry = f.expireAt
		}
		value, found := view.Get([]byte(name))
		wantFound := !f.expired(now)
		if found != wantFound || (found && string(value) != f.value) {
			t.Fatalf("%s expires at %d; visible at %d: %v", name, f.expireAt, now, found)
		}
		if found {
			visible++
		}
	}
	if hash.NextExpiry() != firstExpiry || view.Len() != visible {
		t.Fatalf("next expiry %d, %d fields at %d, want %d, %d", hash.NextExpiry(), view.Len(), now, firstExpiry, visible)
	}
	if wantExpiring := firstExpiry != 0; (hash.Kind() == KindExpiringHash) != wantExpiring {
		t.Fatalf("kind %v, but the next expiry is %d", hash.Kind(), firstExpiry)
	}

	// HSCAN and HRANDFIELD must not see expired fields either.
	const all = 10_000 // more fields than any hash of the test has
	scanned, cursor := view.Scan(nil, 0, all)
	sampled := view.Sample(all, func() uint64 { return 7 })
	if len(scanned) != visible || cursor != 0 || len(sampled) != visible {
		t.Fatalf("%d fields in a scan and %d in a sample, want %d", len(scanned), len(sampled), visible)
	}
	if visible > 0 {
		picked := view.Random(func() uint64 { return uint64(now) })
		if model[string(picked.Name())].expired(now) {
			t.Fatal("a random field has expired")
		}
	}
}

// TestExpiringHashAgainstModel changes fields and their expiry times at random. Clones must be
// independent of each other, and each hash must survive a snapshot.
func TestExpiringHashAgainstModel(t *testing.T) {
	operations := []string{"set", "update", "expire", "persist", "delete", "keep"}
	rapid.Check(t, func(t *rapid.T) {
		hashes, models := []*Hash{NewHash()}, []map[string]expiringField{{}}
		fieldCount := rapid.SampledFrom([]int{4, 90, 400}).Draw(t, "fields")
		now := int64(0)
		for round := range rapid.IntRange(1, 8).Draw(t, "rounds") {
			i := rapid.IntRange(0, len(hashes)-1).Draw(t, "hash")
			hash, model := hashes[i], models[i]
			if round > 0 && rapid.Bool().Draw(t, "clone") {
				hashes = append(hashes, hash.Clone().(*Hash))
				models = append(models, maps.Clone(model))
			}
			for j := range fieldCount {
				// The primes only scatter the names and the expiry times.
				name := fmt.Sprint("f", (round*13+j*7)%fieldCount)
				expireAt := int64(1 + (round*31+j*17)%100)
				field, exists := model[name]
				switch rapid.SampledFrom(operations).Draw(t, "operation") {
				case "set": // removes the expiry time
					field = expiringField{value: strings.Repeat("s", j%70)}
					hash.Set([]byte(name), []byte(field.value))
					model[name] = field
				case "update": // keeps the expiry time
					field.value = "updated"
					hash.Update([]byte(name), []byte(field.value))
					model[name] = field
				case "expire":
					if exists {
						field.expireAt = expireAt
						hash.Expire([]byte(name), expireAt)
						model[name] = field
					}
				case "persist":
					if exists {
						field.expireAt = 0
						hash.Expire([]byte(name), 0)
						model[name] = field
					}
				case "delete":
					if hash.Delete([]byte(name)) != exists {
						t.Fatalf("Delete(%s) is wrong about whether the field existed", name)
					}
					delete(model, name)
				}
			}
			checkExpiring(t, hash, model, now)
			now = int64(rapid.IntRange(0, 110).Draw(t, "now"))
			if rapid.Bool().Draw(t, "delete expired fields") {
				before := len(model)
				maps.DeleteFunc(model, func(_ string, f expiringField) bool { return f.expired(now) })
				limit := before + 1 // never reached
				if got, want := hash.DeleteExpired(now, limit), before-len(model); got != want {
					t.Fatalf("%d fields expired at %d, want %d", got, now, want)
				}
			}
		}
		for i, hash := range hashes {
			checkExpiring(t, hash, models[i], now)
			if len(models[i]) > 0 {
				checkExpiring(t, roundTrip(t, hash).(*Hash), models[i], now)
			}
		}
	})
}
