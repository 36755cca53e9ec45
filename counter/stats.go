package counter

import (
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// Status is the state of a Counter as shown by /status.
type Status struct {
	Key        string  `json:"key"`
	Visits     uint64  `json:"visits"`     // visits that got a number
	Last       int64   `json:"last"`       // the latest number
	Batches    uint64  `json:"batches"`    // successful calls to the store
	MeanBatch  float64 `json:"mean_batch"` // visits per successful call
	Errors     uint64  `json:"errors"`     // visits that got status 503
	Left       uint64  `json:"left"`       // clients that disconnected before the response
	Waiting    int     `json:"waiting"`    // visits in the queue now
	Registered bool    `json:"registered"` // registered in the store
	Draining   bool    `json:"draining"`   // stopping
}

// Status returns the current state. The result has the type Status.
func (c *Counter) Status() any {
	s := Status{
		Key:        c.cfg.Key,
		Visits:     c.stats.visits.Load(),
		Last:       c.stats.last.Load(),
		Batches:    c.stats.batches.Load(),
		Errors:     c.stats.errors.Load(),
		Left:       c.stats.abandoned.Load(),
		Waiting:    c.batcher.size(),
		Registered: c.registered.Load(),
		Draining:   c.draining.Load(),
	}
	if s.Batches > 0 {
		s.MeanBatch = float64(c.stats.batched.Load()) / float64(s.Batches)
	}
	return s
}

// stats holds the numbers behind Status and the metrics.
type stats struct {
	visits    atomic.Uint64 // visits that got a number
	batches   atomic.Uint64 // successful calls to the store
	batched   atomic.Uint64 // visits in those calls
	errors    atomic.Uint64 // visits that got status 503
	abandoned atomic.Uint64 // visits whose clients disconnected before the response
	last      atomic.Int64  // the latest number
	storeDown atomic.Bool   // the last call failed; logged once

	visitSeconds, callSeconds, callSize prometheus.Histogram
	failures                            *prometheus.CounterVec
}

func newStats(reg prometheus.Registerer, c *Counter) (*stats, error) {
	s := &stats{
		visitSeconds: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name:    "pingd_counter_visit_seconds",
			Help:    "Time from a visit's arrival until it has its number.",
			Buckets: prometheus.ExponentialBuckets(0.00025, 2, 16), // 0.25 ms to 8 s
		}),
		callSeconds: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name:    "pingd_counter_store_seconds",
			Help:    "Duration of one call to the store.",
			Buckets: prometheus.ExponentialBuckets(0.00025, 2, 16), // 0.25 ms to 8 s
		}),
		callSize: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name:    "pingd_counter_batch_visits",
			Help:    "Visits counted by one call to the store.",
			Buckets: prometheus.ExponentialBuckets(1, 2, 12), // 1 to 2048
		}),
		failures: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "pingd_counter_errors_total",
			Help: "Visits answered 503, by reason: full, late, store.",
		}, []string{"reason"}),
	}
	if reg == nil {
		return s, nil
	}
	gauge := func(name, help string, f func() float64) prometheus.Collector {
		return prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, f)
	}
	for _, m := range []prometheus.Collector{
		s.visitSeconds, s.callSeconds, s.callSize, s.failures,
		prometheus.NewCounterFunc(prometheus.CounterOpts{
			Name: "pingd_counter_visits_total", Help: "Visits answered with a number.",
		}, func() float64 { return float64(s.visits.Load()) }),
		prometheus.NewCounterFunc(prometheus.CounterOpts{
			Name: "pingd_counter_batches_total", Help: "Successful calls to the store.",
		}, func() float64 { return float64(s.batches.Load()) }),
		gauge("pingd_counter_waiting", "Visits waiting for the next call to the store.",
			func() float64 { return float64(c.batcher.size()) }),
		gauge("pingd_counter_registered", "1 while the counter holds its registration.",
			func() float64 { return asFloat(c.registered.Load()) }),
	} {
		if err := reg.Register(m); err != nil {
			return nil, fmt.Errorf("register counter metrics: %w", err)
		}
	}
	return s, nil
}

func (s *stats) recordVisit(number int64, took time.Duration) {
	s.visits.Add(1)
	s.last.Store(number)
	s.visitSeconds.Observe(took.Seconds())
}

func (s *stats) recordDisconnect() { s.abandoned.Add(1) }

func (s *stats) recordFailure(err error) {
	s.errors.Add(1)
	reason := "store"
	switch {
	case errors.Is(err, errFull):
		reason = "full"
	case errors.Is(err, errTimedOut):
		reason = "late"
	}
	s.failures.WithLabelValues(reason).Inc()
}

// observeStoreCall records a call to the store. It logs when calls begin to fail and when they
// succeed again.
func (c *Counter) observeStoreCall(size int, took time.Duration, err error) {
	s := c.stats
	s.callSeconds.Observe(took.Seconds())
	if err != nil {
		if !s.storeDown.Swap(true) {
			c.log.Warn("store call failed, visits not counted", "visits", size, "took", took, "err", err)
		}
		return
	}
	if s.storeDown.Swap(false) {
		c.log.Info("store call succeeded, visits are counted again", "visits", size)
	}
	s.batches.Add(1)
	s.batched.Add(uint64(size))
	s.callSize.Observe(float64(size))
}

func asFloat(b bool) float64 {
	if b {
		return 1
	}
	return 0
}
