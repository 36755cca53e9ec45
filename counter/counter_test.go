package counter

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"

	"pingd/integration/testkit"
	"pingd/integration/testkit/simhttp"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// memoryStore is an Incrementer that counts each token once, like the store.
type memoryStore struct {
	before func(ctx context.Context, tokens []string) error // called first, unlocked

	mu      sync.Mutex
	numbers map[string]int64 // by token
	calls   [][]string
	next    int64
}

func (m *memoryStore) Incr(ctx context.Context, _ string, tokens []string) ([]int64, error) {
	if m.before != nil {
		if err := m.before(ctx, tokens); err != nil {
			return nil, err
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.numbers == nil {
		m.numbers = map[string]int64{}
	}
	m.calls = append(m.calls, append([]string(nil), tokens...))
	list := make([]int64, len(tokens))
	for i, t := range tokens {
		if m.numbers[t] == 0 {
			m.next++
			m.numbers[t] = m.next
		}
		list[i] = m.numbers[t]
	}
	return list, nil
}

// newHeldStore returns a store whose calls block until release is closed, and the number of calls
// that have begun.
func newHeldStore() (store *memoryStore, begun *atomic.Int32, release chan struct{}) {
	begun, release = new(atomic.Int32), make(chan struct{})
	return &memoryStore{before: func(context.Context, []string) error {
		begun.Add(1)
		<-release
		return nil
	}}, begun, release
}

func (m *memoryStore) batches() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.calls)
}

// testCounter is a counter under test.
type testCounter struct {
	*Counter
	t      *testing.T
	url    string
	client *http.Client
	stop   context.CancelFunc
	done   chan error
}

// startCounter runs a counter until the test ends.
func startCounter(t *testing.T, cfg Config) *testCounter {
	t.Helper()
	cfg.Listener = testkit.Listen(t)
	if cfg.Store == nil {
		cfg.Store = &memoryStore{}
	}
	c, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	transport := simhttp.Transport(t)
	transport.MaxIdleConnsPerHost = 100
	r := &testCounter{
		Counter: c, t: t, url: "http://" + c.Addr().String(), stop: cancel, done: make(chan error, 1),
		client: &http.Client{Transport: transport, Timeout: testkit.Patience},
	}
	go func() { r.done <- c.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		transport.CloseIdleConnections()
		r.wait()
	})
	return r
}

// wait returns the error of Run.
func (r *testCounter) wait() error {
	r.t.Helper()
	select {
	case err := <-r.done:
		r.done <- err
		return err
	case <-time.After(testkit.Patience):
		r.t.Fatal("Run did not return")
		return nil
	}
}

// do sends a request and returns the response with its body.
func (r *testCounter) do(method, path string, header ...string) (*http.Response, string) {
	r.t.Helper()
	resp, body, err := r.try(method, path, header...)
	if err != nil {
		r.t.Fatal(err)
	}
	return resp, body
}

// try is like do, but returns an error instead of failing the test. header holds pairs of name and
// value.
func (r *testCounter) try(method, path string, header ...string) (*http.Response, string, error) {
	req, err := http.NewRequestWithContext(r.t.Context(), method, r.url+path, nil)
	if err != nil {
		return nil, "", err
	}
	for i := 0; i < len(header); i += 2 {
		req.Header.Add(header[i], header[i+1])
	}
	resp, err := r.client.Do(req)
	if err != nil {
		return nil, "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	return resp, string(body), err
}

// Only GET / is counted, with any query. The cases run in order against one counter, so the last
// number shows that no request in between was counted.
func TestWhichRequestsAreCounted(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		c := startCounter(t, Config{})
		for _, tc := range []struct {
			method, path string
			status       int
			body, allow  string
		}{
			{"GET", "/", 200, "1\n", ""},
			{"GET", "/", 200, "2\n", ""},
			{"GET", "/?a=b&c", 200, "3\n", ""},
			{"HEAD", "/", 200, "", ""},
			{"GET", "/index.html", 404, "not found\n", ""},
			{"GET", "//", 404, "not found\n", ""},
			{"GET", "/favicon.ico", 404, "not found\n", ""},
			{"POST", "/nowhere", 404, "not found\n", ""},
			{"POST", "/", 405, "method not allowed\n", "GET, HEAD"},
			{"PUT", "/", 405, "method not allowed\n", "GET, HEAD"},
			{"OPTIONS", "/", 405, "method not allowed\n", "GET, HEAD"},
			{"DELETE", "/", 405, "method not allowed\n", "GET, HEAD"},
			{"get", "/", 405, "method not allowed\n", "GET, HEAD"},
			{"GET", "/healthz", 200, "ok\n", ""},
			{"HEAD", "/healthz", 200, "", ""},
			{"POST", "/healthz", 405, "method not allowed\n", "GET, HEAD"},
			{"GET", "/", 200, "4\n", ""},
		} {
			resp, body := c.do(tc.method, tc.path)
			if resp.StatusCode != tc.status || body != tc.body || resp.Header.Get("Allow") != tc.allow {
				t.Errorf("%s %s: %d %q Allow %q, want %d %q %q", tc.method, tc.path,
					resp.StatusCode, body, resp.Header.Get("Allow"), tc.status, tc.body, tc.allow)
			}
			if ct := resp.Header.Get("Content-Type"); !strings.HasPrefix(ct, "text/plain") {
				t.Errorf("%s %s: Content-Type %q", tc.method, tc.path, ct)
			}
			if cc := resp.Header.Get("Cache-Control"); cc != "no-store" {
				t.Errorf("%s %s: Cache-Control %q", tc.method, tc.path, cc)
			}
		}
	})
}

// A visit that repeats an Idempotency-Key gets its earlier number, and an invalid key is rejected.
// The cases run in order against one counter.
func TestIdempotencyKey(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		store := &memoryStore{}
		c := startCounter(t, Config{Store: store})
		long := strings.Repeat("k", 255)
		for _, tc := range []struct {
			name   string
			header []string
			status int
			body   string
		}{
			{"first", []string{"Idempotency-Key", "abc"}, 200, "1\n"},
			{"again", []string{"Idempotency-Key", "abc"}, 200, "1\n"},
			{"other spelling of the header name", []string{"idempotency-key", "abc"}, 200, "1\n"},
			{"other key", []string{"Idempotency-Key", `"abc"`}, 200, "2\n"},
			{"longest", []string{"Idempotency-Key", long}, 200, "3\n"},
			{"none", nil, 200, "4\n"},
			{"none again", nil, 200, "5\n"},
			{"too long", []string{"Idempotency-Key", long + "k"}, 400, errKeyInvalid.Error() + "\n"},
			{"empty", []string{"Idempotency-Key", ""}, 400, errKeyInvalid.Error() + "\n"},
			{"space inside", []string{"Idempotency-Key", "a b"}, 400, errKeyInvalid.Error() + "\n"},
			{"not ASCII", []string{"Idempotency-Key", "schlüssel"}, 400, errKeyInvalid.Error() + "\n"},
			{"two", []string{"Idempotency-Key", "a", "Idempotency-Key", "b"}, 400, errKeyRepeated.Error() + "\n"},
			{"still the first", []string{"Idempotency-Key", "abc"}, 200, "1\n"},
		} {
			resp, body := c.do("GET", "/", tc.header...)
			if resp.StatusCode != tc.status || body != tc.body {
				t.Errorf("%s: %d %q, want %d %q", tc.name, resp.StatusCode, body, tc.status, tc.body)
			}
		}
	})
}

// An Idempotency-Key cannot equal a generated token.
func TestKeyCannotEqualGeneratedToken(t *testing.T) {
	tokens := newTokenSource("hits")
	generated, _ := tokens.next(0 /* keyCount */, nil)
	for _, key := range []string{generated, strings.ReplaceAll(generated, " ", "")} {
		if got, err := tokens.next(1 /* keyCount */, []byte(key)); err == nil && got == generated {
			t.Errorf("key %q became the token %q", key, got)
		}
	}
	again, _ := newTokenSource("hits").next(0 /* keyCount */, nil)
	if generated == again {
		t.Errorf("two processes share the token %q", generated)
	}
	a, _ := newTokenSource("a").next(1 /* keyCount */, []byte("x"))
	b, _ := newTokenSource("b").next(1 /* keyCount */, []byte("x"))
	if a == b {
		t.Errorf("counters with different keys share the token %q", a)
	}
}

// Exactly the valid Idempotency-Keys become tokens, which contain the counter's key and the
// client's key.
func FuzzToken(f *testing.F) {
	for _, seed := range []string{"", "a", "a b", "\x7f", strings.Repeat("x", 256), "v AAAA 1", "é"} {
		f.Add(seed)
	}
	tokens := newTokenSource("hits")
	f.Fuzz(func(t *testing.T, key string) {
		got, err := tokens.next(1 /* keyCount */, []byte(key))
		if valid := len(key) <= 255 && isVisibleASCII(key); valid != (err == nil) {
			t.Fatalf("key %q: err %v", key, err)
		}
		if err == nil && (!strings.HasPrefix(got, "k hits ") || !strings.HasSuffix(got, key)) {
			t.Fatalf("key %q became %q", key, got)
		}
	})
}

// Concurrent visits share calls to the store, but never a number.
func TestEveryVisitorGetsANumberOfItsOwn(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		store := &memoryStore{before: func(context.Context, []string) error { return nil }}
		c := startCounter(t, Config{Store: store, MaxBatch: 7})
		const visitors, each = 20, 25
		seen := make([]bool, visitors*each+1)
		var mu sync.Mutex
		var wg sync.WaitGroup
		for range visitors {
			wg.Go(func() {
				for range each {
					resp, body, err := c.try("GET", "/")
					n, perr := strconv.Atoi(strings.TrimSuffix(body, "\n"))
					if err != nil || perr != nil || resp.StatusCode != 200 || n < 1 || n >= len(seen) {
						t.Errorf("response %q: %v %v", body, err, perr)
						return
					}
					mu.Lock()
					if seen[n] {
						t.Errorf("number %d twice", n)
					}
					seen[n] = true
					mu.Unlock()
				}
			})
		}
		wg.Wait()
		st := c.Status().(Status)
		if st.Visits != visitors*each || st.Errors != 0 || st.MeanBatch < 1 || st.MeanBatch > 7 {
			t.Errorf("status %+v", st)
		}
	})
}

// definiteError guarantees that nothing was counted.
type definiteError struct{}

func (definiteError) Error() string  { return "no leader" }
func (definiteError) Definite() bool { return true }

// When the store fails, the response says whether the visit may have been counted.
func TestStoreFailures(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		var fail error
		store := &memoryStore{before: func(context.Context, []string) error { return fail }}
		c := startCounter(t, Config{Store: store})
		for _, tc := range []struct {
			name string
			err  error
			body string
		}{
			{"definitely not counted", definiteError{}, textNotCounted},
			{"outcome unknown", errors.New("connection lost"), textUncertain},
		} {
			fail = tc.err
			resp, body := c.do("GET", "/")
			if resp.StatusCode != 503 || body != tc.body || resp.Header.Get("Retry-After") != "1" {
				t.Errorf("%s: %d %q Retry-After %q", tc.name, resp.StatusCode, body, resp.Header.Get("Retry-After"))
			}
		}
		fail = nil
		if _, body := c.do("GET", "/"); body != "1\n" {
			t.Errorf("after the failures: %q", body)
		}
		if st := c.Status().(Status); st.Errors != 2 || st.Visits != 1 || st.Batches != 1 {
			t.Errorf("status %+v", st)
		}
	})
}

// shortStore returns too few numbers.
type shortStore struct{}

func (shortStore) Incr(context.Context, string, []string) ([]int64, error) { return nil, nil }

func TestStoreReturnsTooFewNumbers(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		c := startCounter(t, Config{Store: shortStore{}})
		if resp, body := c.do("GET", "/"); resp.StatusCode != 503 || body != textUncertain {
			t.Errorf("%d %q", resp.StatusCode, body)
		}
	})
}
