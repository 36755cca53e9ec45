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
	largestKept = 20 // how many of the largest keys are kept for each type
	maxTypes    = 32 // Redis has six types; the modules of a monitored Redis server may add some
	// maxSearchTime limits a search. The keys seen by then serve as a sample.
	maxSearchTime = 5 * time.Minute
	// idleTimeout stops a search if Get has not been called for this long.
	idleTimeout = 15 * time.Second
	// resultLifetime is how long the result of a search is used before a new search starts.
	resultLifetime = time.Minute
)

// KeyStore is the store that KeySizes searches. The Client of kv/client implements it.
type KeyStore interface {
	// Sizes returns the number of keys in each database.
	Sizes(ctx context.Context) ([]int64, error)
	// KeySizes passes all keys with their sizes to visit, in batches, until visit returns false.
	KeySizes(ctx context.Context, visit func([]client.KeySize) bool) error
}

// KeySizes searches for the largest keys in the store, but only while somebody keeps calling Get.
// Create it with NewKeySizes. It is safe for concurrent use.
type KeySizes struct {
	store          KeyStore
	searchRequests chan struct{}

	mu          sync.Mutex
	lastGet     time.Time
	searchEnded time.Time // zero before the first search and during a search
	found       api.KeySizes
}

// NewKeySizes returns a KeySizes. Searches happen only while Run is running.
func NewKeySizes(store KeyStore) *KeySizes {
	return &KeySizes{store: store, searchRequests: make(chan struct{}, 1)}
}

// Get returns the results so far. It starts a search if necessary, and keeps a running search
// alive.
func (k *KeySizes) Get(context.Context) (api.KeySizes, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.lastGet = time.Now()
	expired := !k.searchEnded.IsZero() && time.Since(k.searchEnded) > resultLifetime
	if k.found.Since.IsZero() || expired {
		select {
		case k.searchRequests <- struct{}{}:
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

// Run performs the searches that Get requests, until ctx is canceled.
func (k *KeySizes) Run(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-k.searchRequests:
			k.search(ctx)
		}
	}
}

// search scans the keys until it has seen all of them, Get is no longer being called, or
// maxSearchTime has passed.
func (k *KeySizes) search(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, maxSearchTime)
	defer cancel()
	k.mu.Lock()
	k.found, k.searchEnded = api.KeySizes{Since: time.Now().UTC()}, time.Time{}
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
	k.searchEnded, k.found.Done = time.Now(), true
	if err != nil && !errors.Is(ctx.Err(), context.DeadlineExceeded) {
		k.found.Error = err.Error()
	}
}

// add adds a batch of keys to the results, and reports whether the search should continue.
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
		// Largest is sorted by size, in descending order.
		at, _ := slices.BinarySearchFunc(t.Largest, key.Bytes, func(l api.Key, n int64) int { return cmp.Compare(n, l.Bytes) })
		if at < largestKept {
			t.Largest = slices.Insert(t.Largest, at, api.Key{DB: key.DB, Name: QuoteArgument(key.Key), Bytes: key.Bytes})
			t.Largest = t.Largest[:min(len(t.Largest), largestKept)]
		}
	}
	slices.SortFunc(k.found.Types, func(a, b api.KeyType) int {
		return cmp.Or(cmp.Compare(b.Bytes, a.Bytes), strings.Compare(a.Type, b.Type))
	})
	return time.Since(k.lastGet) < idleTimeout
}

const maxQuotedBytes = 200 // how much of a key or argument is shown

// QuoteArgument returns a key or an argument as it would be typed in redis-cli. It truncates long values.
func QuoteArgument(word string) string {
	rest := ""
	if end := maxQuotedBytes; len(word) > end {
		for end > maxQuotedBytes-utf8.UTFMax && !utf8.RuneStart(word[end]) { // do not split a character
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
