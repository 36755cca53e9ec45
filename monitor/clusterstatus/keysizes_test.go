package clusterstatus

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/kv/client"
	"pingd/monitor/api"
)

// fakeKeyStore returns batches of 100 string keys, in which key kN has N bytes, and then one large
// hash. If broken is set, it fails instead of returning the hash.
type fakeKeyStore struct {
	batches int
	broken  bool
}

func (s fakeKeyStore) Sizes(context.Context) ([]int64, error) {
	return []int64{int64(100 * s.batches), 1}, nil
}

func (s fakeKeyStore) KeySizes(_ context.Context, visit func([]client.KeySize) bool) error {
	for i := range s.batches {
		keys := make([]client.KeySize, 100)
		for j := range keys {
			keys[j] = client.KeySize{Key: fmt.Sprintf("k%d", 100*i+j), Type: "string", Bytes: int64(100*i + j)}
		}
		if !visit(keys) {
			return nil
		}
	}
	if s.broken {
		return errors.New("cut off")
	}
	visit([]client.KeySize{{DB: 1, Key: "a\nb", Type: "hash", Bytes: 1e9}})
	return nil
}

// awaitSearch requests a search and returns its final result.
func awaitSearch(t *testing.T, k *KeySizes) api.KeySizes {
	t.Helper()
	if _, err := k.Get(t.Context()); err != nil {
		t.Fatal(err)
	}
	time.Sleep(idleTimeout / 2)
	found, err := k.Get(t.Context())
	if err != nil || !found.Done {
		t.Fatalf("the search has not ended: %+v, %v", found, err)
	}
	return found
}

// A search sums the keys by type and keeps the largest of each. Its result is reused, and it
// reports errors and stops when nobody asks for it any more.
func TestLargestKeys(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		run := func(s fakeKeyStore) *KeySizes {
			k := NewKeySizes(s)
			ctx, cancel := context.WithCancel(t.Context())
			done := make(chan error)
			go func() { done <- k.Run(ctx) }()
			t.Cleanup(func() { cancel(); <-done })
			return k
		}
		k := run(fakeKeyStore{batches: 5})
		found := awaitSearch(t, k)
		if found.Seen != 501 || found.Total != 501 || found.Error != "" || len(found.Types) != 2 {
			t.Fatalf("%+v", found)
		}
		if h := found.Types[0]; h.Type != "hash" || h.Keys != 1 || h.Largest[0] != (api.Key{DB: 1, Name: `"a\nb"`, Bytes: 1e9}) {
			t.Errorf("hashes %+v", h)
		}
		strs := found.Types[1]
		if strs.Keys != 500 || strs.Bytes != 499*500/2 || len(strs.Largest) != largestKept || strs.Largest[0].Name != "k499" || strs.Largest[largestKept-1].Name != "k480" {
			t.Errorf("strings %+v", strs)
		}
		if again := awaitSearch(t, k); again.Since != found.Since {
			t.Error("a search that has just ended was repeated")
		}
		if found := awaitSearch(t, run(fakeKeyStore{batches: 1, broken: true})); found.Error != "cut off" || found.Seen != 100 {
			t.Errorf("a broken search: %+v", found)
		}
		k = NewKeySizes(fakeKeyStore{})
		k.lastGet = time.Now().Add(-time.Minute)
		if k.add(nil) {
			t.Error("the search continues although Get is no longer called")
		}
	})
}

func TestQuoteArgument(t *testing.T) {
	for word, want := range map[string]string{
		"user:7": "user:7", "": `""`, "a b": `"a b"`, "\x00\xff": `"\x00\xff"`, "größe": "größe", "\u202egnp": `"\u202egnp"`, "<b>": "<b>",
		strings.Repeat("é", 150): strings.Repeat("é", 100) + "…", "x" + strings.Repeat("é", 150): "x" + strings.Repeat("é", 99) + "…",
	} {
		if got := QuoteArgument(word); got != want {
			t.Errorf("%q: %s, want %s", word, got, want)
		}
	}
}
