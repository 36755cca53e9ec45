package counter

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// Incrementer increments key once for each token that it has not seen before, and returns the
// number that belongs to each token. Calls are safe to retry, because a token is never counted
// twice.
//
// If an error has a method Definite() bool that returns true, no token was counted. After any other
// error, the outcome is unknown.
type Incrementer interface {
	Incr(ctx context.Context, key string, tokens []string) ([]int64, error)
}

// Registrar publishes the counter's address. Register blocks until ctx ends, then removes
// the registration and returns nil. An error before that stops the counter.
type Registrar interface {
	Register(ctx context.Context) error
}

// Config configures a Counter. Zero fields take their defaults.
type Config struct {
	// Listener accepts connections. If it is nil, New listens on Addr.
	Listener net.Listener
	// Addr is the host:port to listen on if Listener is nil (default 127.0.0.1:8000).
	Addr string

	// Key is the store key of the number (default "hits"): visible ASCII without spaces.
	Key string
	// Store counts the visits; required.
	Store Incrementer
	// Registrar, if not nil, publishes the counter's address.
	Registrar Registrar

	// VisitTimeout is how long a visit may take before the response is 503 (default 5 s).
	VisitTimeout time.Duration
	// MaxConns limits the number of connections (default 10,000). When a new connection exceeds the
	// limit, the connection that has been idle longest is closed.
	MaxConns int
	// MaxWaiting limits the number of queued visits (default 16384). Further visits get status 503
	// at once.
	MaxWaiting int
	// MaxBatch limits the number of visits in one call to Store (default 1024).
	MaxBatch int

	// Grace is how long a stopping counter keeps serving after it has deregistered, so that proxies
	// have time to notice (default 300 ms). Each new visit restarts the period.
	Grace time.Duration
	// DrainTimeout limits the entire shutdown (default 10 s).
	DrainTimeout time.Duration

	// Logger receives state changes. It may be nil.
	Logger *slog.Logger
	// Metrics, if not nil, is where the pingd_counter_* metrics are registered.
	Metrics prometheus.Registerer
}

// withDefaults returns cfg with its defaults filled in, and an error that lists every invalid
// field.
func (cfg Config) withDefaults() (Config, error) {
	if cfg.Addr == "" {
		cfg.Addr = "127.0.0.1:8000"
	}
	if cfg.Key == "" {
		cfg.Key = "hits"
	}
	setDefault(&cfg.VisitTimeout, 5*time.Second)
	setDefault(&cfg.Grace, 300*time.Millisecond)
	setDefault(&cfg.DrainTimeout, 10*time.Second)
	setDefault(&cfg.MaxConns, 10_000)
	setDefault(&cfg.MaxWaiting, 16384)
	setDefault(&cfg.MaxBatch, 1024)
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	cfg.Logger = cfg.Logger.With("component", "counter")

	var errs []error
	if cfg.Store == nil {
		errs = append(errs, errors.New("counter: no store to count in\nhint: --join=127.0.0.1:6379"))
	}
	if !isVisibleASCII(cfg.Key) {
		errs = append(errs, fmt.Errorf("counter: key %q contains spaces or non-ASCII bytes", cfg.Key))
	}
	for _, f := range []struct {
		name string
		bad  bool
	}{
		{"visit timeout", cfg.VisitTimeout < 0},
		{"grace", cfg.Grace < 0},
		{"drain timeout", cfg.DrainTimeout < 0},
		{"number of connections", cfg.MaxConns < 0},
		{"number of waiting visits", cfg.MaxWaiting < 0},
		{"batch size", cfg.MaxBatch < 0},
	} {
		if f.bad {
			errs = append(errs, fmt.Errorf("counter: %s is negative", f.name))
		}
	}
	if cfg.Grace > cfg.DrainTimeout/2 {
		errs = append(errs, fmt.Errorf("counter: grace %v must be at most half of drain timeout %v", cfg.Grace, cfg.DrainTimeout))
	}
	return cfg, errors.Join(errs...)
}

func setDefault[T ~int | ~int64](v *T, d T) {
	if *v == 0 {
		*v = d
	}
}
