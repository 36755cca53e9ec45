package clusterstatus

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
	"unicode"
	"unicode/utf8"

	"pingd/kv/client"
	"pingd/monitor/api"
)

const (
	largestKept = 20              // keys of each type
	maxTypes    = 32              // Redis has six; modules of a foreign store may add some
	searchTime  = 5 * time.Minute // of a search at most: the keys so far are a sample of all
	unaskedTime = 15 * time.Second
	freshTime   = time.Minute // for which a search that ended is not repeated
)

// KeyStore is what KeySizes asks; kv/client's Client implements it.
type KeyStore interface {
	Sizes(ctx context.Context) ([]int64, error)
	KeySizes(ctx context.Context, visit func([]client.KeySize) bool) error
}

// KeySizes finds the largest keys of the store while they are asked for. Create it with NewKeySizes.
// It is safe for concurrent use.
type KeySizes struct {
	store  KeyStore
	wanted chan struct{}

	mu    sync.Mutex
	asked time.Time
	ended time.Time // when the last search ended; zero: never, or one is under way
	found api.KeySizes
}

// NewKeySizes returns a KeySizes, which finds something while Run runs.
func NewKeySizes(store KeyStore) *KeySizes {
	return &KeySizes{store: store, wanted: make(chan struct{}, 1)}
}

// Get returns what is known so far, and keeps a search going.
func (k *KeySizes) Get(context.Context) (api.KeySizes, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.asked = time.Now()
	if k.found.Since.IsZero() || !k.ended.IsZero() && time.Since(k.ended) > freshTime {
		select {
		case k.wanted <- struct{}{}:
		default:
		}
	}
	out := k.found
	out.Types = make([]api.KeyType, len(k.found.Types))
	for i, t := range k.found.Types {
		t.Largest = slices.Clone(t.Largest)
		out.Types[i] = t
	}
	return out, nil
}

// Run searches when Get asks for it, until ctx ends.
func (k *KeySizes) Run(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-k.wanted:
			k.search(ctx)
		}
	}
}

// search looks at the keys until all are seen, no more are asked for, or the time is over.
func (k *KeySizes) search(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, searchTime)
	defer cancel()
	k.mu.Lock()
	k.found, k.ended = api.KeySizes{Since: time.Now().UTC()}, time.Time{}
	k.mu.Unlock()
	sizes, err := k.store.Sizes(ctx)
	total := int64(0)
	for _, n := range sizes {
		total += n
	}
	k.mu.Lock()
	k.found.Total = total
	k.mu.Unlock()
	if err == nil {
		err = k.store.KeySizes(ctx, k.add)
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.ended, k.found.Done = time.Now(), true
	if err != nil && !errors.Is(ctx.Err(), context.DeadlineExceeded) {
		k.found.Error = err.Error()
	}
}

// add takes some keys and reports whether more are asked for.
func (k *KeySizes) add(keys []client.KeySize) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, key := range keys {
		k.found.Seen++
		i := slices.IndexFunc(k.found.Types, func(t api.KeyType) bool { return t.Type == key.Type })
		if i < 0 {
			if len(k.found.Types) >= maxTypes {
				continue
			}
			i = len(k.found.Types)
			k.found.Types = append(k.found.Types, api.KeyType{Type: key.Type})
		}
		t := &k.found.Types[i]
		t.Keys++
		t.Bytes += key.Bytes
		at, _ := slices.BinarySearchFunc(t.Largest, key.Bytes, func(l api.Key, n int64) int { return cmp.Compare(n, l.Bytes) })
		if at < largestKept {
			t.Largest = slices.Insert(t.Largest, at, api.Key{DB: key.DB, Name: Quoted(key.Key), Bytes: key.Bytes})
			t.Largest = t.Largest[:min(len(t.Largest), largestKept)]
		}
	}
	slices.SortFunc(k.found.Types, func(a, b api.KeyType) int {
		return cmp.Or(cmp.Compare(b.Bytes, a.Bytes), strings.Compare(a.Type, b.Type))
	})
	return time.Since(k.asked) < unaskedTime
}

const longWord = 200 // bytes of a name or argument that are shown

// Quoted returns a key or an argument as it can be typed in redis-cli, and its beginning if it is long.
func Quoted(word string) string {
	rest := ""
	if end := longWord; len(word) > end {
		for end > longWord-utf8.UTFMax && !utf8.RuneStart(word[end]) {
			end--
		}
		word, rest = word[:end], "…"
	}
	plain := func(r rune) bool {
		return r > ' ' && r != '"' && r != '\'' && r != '\\' && r != unicode.ReplacementChar && unicode.IsPrint(r)
	}
	if word == "" || strings.IndexFunc(word, func(r rune) bool { return !plain(r) }) >= 0 {
		word = strconv.Quote(word)
	}
	return word + rest
}
