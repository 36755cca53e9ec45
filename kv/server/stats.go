package server

import (
	"context"
	"sync/atomic"
	"time"

	"pingd/kv/engine"
	"pingd/kv/replica"
	"pingd/kv/server/tracking"
	"pingd/kv/spec"
)

// infoData holds everything that INFO shows. Counters count from the start of the node or from the
// last CONFIG RESETSTAT.
type infoData struct {
	started  time.Time
	lastSave int64 // Unix time
	saves    saveStats
	runID    string // 40 hex digits
	name     string // of the node
	setting  func(name string) string

	clients, pubSubClients int
	blocked, maxClients    int64
	channels, patterns     int // with subscribers
	shards                 int // shard channels with subscribers
	tracking               tracking.Counts

	// connections; cut counts those that the server closed, for example for unread output
	accepted, rejected, cut int64
	commands, errors        int64
	bytesIn, bytesOut       int64
	rates                   perSecond
	calls                   []commandStats   // by command, in any order
	percentiles             []float64        // the percentiles of command durations to show
	errorCodes              map[string]int64 // error replies by their code
	data                    engine.Stats
	engineCounters          engine.Counters
	raft                    replica.Status
	replication             replicationInfo
}

// commandStats holds the statistics of one command.
type commandStats struct {
	name      string // in lower case
	calls     int64
	failed    int64         // calls that ran and returned an error
	rejected  int64         // calls that did not run, for example because of a wrong number of arguments
	took      time.Duration // total duration of all calls
	durations *histogram
}

// stats holds the counters for INFO and the metrics. They count from the start of the node or from
// the last CONFIG RESETSTAT.
type stats struct {
	accepted, rejected  atomic.Int64 // connections
	commands            atomic.Int64
	bytesIn, bytesOut   atomic.Int64
	errors, cut, panics atomic.Int64 // error replies; connections that were cut; connections ended by a panic
	blocked             atomic.Int64 // clients that are currently blocked

	codes errorCodes
}

func (s *stats) countError(text string) {
	s.errors.Add(1)
	s.codes.count(text)
}

// resetStats sets the counters to 0 (CONFIG RESETSTAT). In the metrics this looks like a
// restart of the process.
func (s *Server) resetStats() {
	for _, n := range []*atomic.Int64{
		&s.stats.accepted, &s.stats.rejected, &s.stats.commands, &s.stats.bytesIn, &s.stats.bytesOut,
		&s.stats.errors, &s.stats.cut,
	} {
		n.Store(0)
	}
	for _, cmd := range s.table {
		cmd.resetStats()
	}
	s.stats.codes.reset()
}

// cmdInfo implements INFO [section ...].
func (c *conn) cmdInfo(args [][]byte) {
	d := c.srv.collectInfo()
	c.Verbatim(d.render(args[1:]))
}

// collectInfo gathers the data for INFO.
func (s *Server) collectInfo() *infoData {
	st, store := &s.stats, s.cfg.Store
	raft := store.Status()
	d := &infoData{
		started:  s.started,
		lastSave: s.lastSave(raft),
		saves:    s.saves.stats(),
		runID:    s.cfg.RunID,
		name:     s.cfg.Name,
		setting:  s.settings.Get,

		blocked:    st.blocked.Load(),
		maxClients: s.live.maxClients.Load(),
		tracking:   s.tracking.Counts(),

		accepted:   st.accepted.Load(),
		rejected:   st.rejected.Load(),
		cut:        st.cut.Load(),
		commands:   st.commands.Load(),
		errors:     st.errors.Load(),
		errorCodes: st.codes.all(),
		bytesIn:    st.bytesIn.Load(),
		bytesOut:   st.bytesOut.Load(),
		rates:      s.rates.current(),

		data:           store.Engine().Stats(),
		engineCounters: store.Engine().Counters(),
		raft:           raft,
		replication:    newReplicationInfo(store),
	}
	d.percentiles = *s.live.percentiles.Load()
	d.replication.readOnly = s.cfg.FollowerWrites != ForwardWrites
	d.channels, d.patterns, d.shards = s.hub.Counts()
	for _, c := range s.clients.All() {
		info := c.Info()
		if info.Closing {
			continue
		}
		d.clients++
		if info.Subscribed() {
			d.pubSubClients++
		}
	}
	for _, cmd := range s.table {
		if !cmd.Is(spec.Hidden) {
			d.calls = append(d.calls, commandStats{
				name: cmd.Name, calls: cmd.calls.Load(), failed: cmd.failed.Load(), rejected: cmd.rejected.Load(),
				took: time.Duration(cmd.nanos.Load()), durations: &cmd.durations,
			})
		}
	}
	return d
}

// sampleRates regularly records the counters from which INFO computes rates, until ctx is done.
func (s *Server) sampleRates(ctx context.Context) {
	for {
		// Aligning the time lets an idle process wake up once for this and the store's other
		// timers.
		next := time.Now().Truncate(sampleInterval).Add(sampleInterval)
		select {
		case now := <-time.After(time.Until(next)):
			s.rates.record(now, s.stats.commands.Load(), s.stats.bytesIn.Load(), s.stats.bytesOut.Load())
		case <-ctx.Done():
			return
		}
	}
}
