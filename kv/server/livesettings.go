package server

import (
	"cmp"
	"log/slog"
	"net"
	"strings"
	"sync/atomic"

	"pingd/kv/engine"
	"pingd/kv/server/settings"
)

// liveSettings holds copies of the settings that connections read often, so that they need no lock.
type liveSettings struct {
	timeout     atomic.Int64 // seconds; 0 = never
	keepAlive   atomic.Int64 // seconds; 0 = never
	maxClients  atomic.Int64
	slowerThan  atomic.Int64                   // slowlog-log-slower-than in microseconds; negative = no slow log
	busyAfter   atomic.Int64                   // busy-reply-threshold in milliseconds; 0 = never
	bulkLimit   atomic.Int64                   // proto-max-bulk-len
	queryLimit  atomic.Int64                   // client-query-buffer-limit
	pubsubLimit atomic.Pointer[settings.Limit] // client-output-buffer-limit, class pubsub
	normalLimit atomic.Pointer[settings.Limit] // client-output-buffer-limit, class normal
	savePoints  atomic.Pointer[[]settings.SavePoint]

	debug       atomic.Pointer[string]    // enable-debug-command
	percentiles atomic.Pointer[[]float64] // the percentiles that INFO latencystats shows
}

// configure initializes the settings from the server's Config, and applies them.
func (s *Server) configure() {
	s.settings = settings.New(func(name, _ string) {
		if apply := settingAppliers[name]; apply != nil {
			apply(s)
		}
	})
	if s.cfg.MaxClients > 0 {
		s.settings.Preset("maxclients", itoa(int64(s.cfg.MaxClients)))
	}
	if host, port, err := net.SplitHostPort(s.cfg.Listener.Addr().String()); err == nil {
		s.settings.Preset("bind", host)
		s.settings.Preset("port", port)
	}
	if s.cfg.MaxMemory.Bytes > 0 {
		s.settings.Preset("maxmemory", itoa(s.cfg.MaxMemory.Bytes))
	}
	if s.cfg.MaxMemory.Policy != "" {
		s.settings.Preset("maxmemory-policy", s.cfg.MaxMemory.Policy)
	}
	s.settings.Preset("store-budget-steps", itoa(cmp.Or(s.cfg.MaxMemory.BudgetSteps, engine.DefaultSteps)))
	s.settings.Preset("store-budget-memory", itoa(s.cfg.MaxMemory.BudgetBytes))
	if !s.cfg.Passwords.None() {
		s.settings.Preset("requirepass", "(set)") // never reveal the password
	}
	if s.cfg.FollowerWrites == ForwardWrites {
		s.settings.Preset("replica-read-only", "no")
	}
	if host, port, err := net.SplitHostPort(s.cfg.Advertised); err == nil {
		s.settings.Preset("replica-announce-ip", host)
		s.settings.Preset("replica-announce-port", port)
	}
	s.settings.Preset("dir", s.cfg.Dir)
	s.settings.Preset("loglevel", logLevelName(s.cfg.LogLevel.Level()))
	for name, apply := range settingAppliers {
		// loglevel is coarser than the logger's levels, so applying it could change the configured
		// level.
		if name != "loglevel" {
			apply(s)
		}
	}
}

// settingAppliers maps each setting that affects the server to the function that applies its
// current value.
var settingAppliers = map[string]func(*Server){
	"timeout":                   func(s *Server) { s.live.timeout.Store(s.settings.Int("timeout")) },
	"tcp-keepalive":             func(s *Server) { s.live.keepAlive.Store(s.settings.Int("tcp-keepalive")) },
	"maxclients":                func(s *Server) { s.live.maxClients.Store(s.settings.Int("maxclients")) },
	"slowlog-log-slower-than":   func(s *Server) { s.live.slowerThan.Store(s.settings.Int("slowlog-log-slower-than")) },
	"busy-reply-threshold":      func(s *Server) { s.live.busyAfter.Store(s.settings.Int("busy-reply-threshold")) },
	"slowlog-max-len":           func(s *Server) { s.slowLog.resize(int(s.settings.Int("slowlog-max-len"))) },
	"proto-max-bulk-len":        func(s *Server) { s.live.bulkLimit.Store(s.settings.Int("proto-max-bulk-len")) },
	"client-query-buffer-limit": func(s *Server) { s.live.queryLimit.Store(s.settings.Int("client-query-buffer-limit")) },
	"client-output-buffer-limit": func(s *Server) {
		value := s.settings.Get("client-output-buffer-limit")
		pub, normal := settings.BufferLimit(value, "pubsub"), settings.BufferLimit(value, "normal")
		s.live.pubsubLimit.Store(&pub)
		s.live.normalLimit.Store(&normal)
	},
	"tracking-table-max-keys":   func(s *Server) { s.tracking.SetMax(s.settings.Int("tracking-table-max-keys")) },
	"latency-monitor-threshold": func(s *Server) { s.latency.setThreshold(s.settings.Int("latency-monitor-threshold")) },
	"latency-tracking":          (*Server).resetLatencyHistograms,
	"latency-tracking-info-percentiles": func(s *Server) {
		list, _ := settings.Percentiles(s.settings.Get("latency-tracking-info-percentiles"))
		s.live.percentiles.Store(&list)
	},
	"maxmemory-clients":   (*Server).applyMemoryLimit,
	"maxmemory":           (*Server).applyMemoryLimit,
	"maxmemory-policy":    (*Server).applyMemoryLimit,
	"maxmemory-samples":   (*Server).applyMemoryLimit,
	"store-budget-steps":  (*Server).applyMemoryLimit,
	"store-budget-memory": (*Server).applyMemoryLimit,
	"notify-keyspace-events": func(s *Server) {
		letters := s.settings.Get("notify-keyspace-events")
		s.cfg.Store.Engine().ReportNewKeys(strings.Contains(letters, "n"))
		s.events.Select(letters)
	},
	"loglevel": func(s *Server) { s.cfg.LogLevel.Set(logLevels[s.settings.Get("loglevel")]) },
	"enable-debug-command": func(s *Server) {
		who := s.settings.Get("enable-debug-command")
		s.live.debug.Store(&who)
	},
	"acllog-max-len": func(s *Server) { s.aclLog.SetMaxLen(int(s.settings.Int("acllog-max-len"))) },
	"save": func(s *Server) {
		points, _ := settings.SavePoints(s.settings.Get("save"))
		s.live.savePoints.Store(&points)
	},
	"hash-max-listpack-entries": (*Server).applyEncodings,
	"hash-max-listpack-value":   (*Server).applyEncodings,
	"zset-max-listpack-entries": (*Server).applyEncodings,
	"zset-max-listpack-value":   (*Server).applyEncodings,
	"set-max-intset-entries":    (*Server).applyEncodings,
	"min-replicas-to-write":     (*Server).applyReplicaRule,
	"min-replicas-max-lag":      (*Server).applyReplicaRule,
	"replica-priority":          func(s *Server) { s.cfg.Store.Yield(s.settings.Int("replica-priority") == 0) },
}

// logLevels maps the values of the setting loglevel to the logger's levels.
var logLevels = map[string]slog.Level{
	"debug": slog.LevelDebug, "verbose": slog.LevelInfo, "notice": slog.LevelInfo, "warning": slog.LevelWarn,
}

// logLevelName returns the value of loglevel for a level.
func logLevelName(l slog.Level) string {
	switch {
	case l < slog.LevelInfo:
		return "debug"
	case l < slog.LevelWarn:
		return "notice"
	}
	return "warning"
}

// resetLatencyHistograms clears the data of LATENCY HISTOGRAM.
func (s *Server) resetLatencyHistograms() {
	for _, cmd := range s.table {
		cmd.durations.reset()
	}
}

func (s *Server) applyEncodings() {
	s.cfg.Store.Engine().SetEncodingLimits(engine.EncodingLimits{
		HashEntries: s.settings.Int("hash-max-listpack-entries"), HashBytes: s.settings.Int("hash-max-listpack-value"),
		SortedSetEntries: s.settings.Int("zset-max-listpack-entries"), SortedSetBytes: s.settings.Int("zset-max-listpack-value"),
		IntSetEntries: s.settings.Int("set-max-intset-entries"),
	})
}

func (s *Server) applyReplicaRule() {
	s.replicas.rule.Store(&replicaRule{minReplicas: s.settings.Int("min-replicas-to-write"), maxLag: float64(s.settings.Int("min-replicas-max-lag"))})
}
