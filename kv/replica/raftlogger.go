package replica

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"strings"

	"github.com/hashicorp/go-hclog"
)

// newRaftLogger returns a logger for hashicorp/raft and its log stores that writes to l. Raft logs
// an error for each failed heartbeat, and this package already logs what an operator needs to know.
// Raft's messages therefore become debug messages, except for unusual errors, which become
// warnings.
func newRaftLogger(l *slog.Logger) hclog.Logger {
	level := hclog.Debug
	if !l.Enabled(context.TODO(), slog.LevelDebug) {
		level = hclog.Error
	}
	h := hclog.NewInterceptLogger(&hclog.LoggerOptions{Output: io.Discard, Level: level})
	h.RegisterSink(raftLogSink{l.With("component", "raft")})
	return h
}

// raftLogSink implements hclog.SinkAdapter.
type raftLogSink struct{ log *slog.Logger }

// Accept writes one message.
func (s raftLogSink) Accept(_ string, level hclog.Level, msg string, args ...any) {
	to := slog.LevelDebug
	if level >= hclog.Error && !isRoutine(msg) {
		to = slog.LevelWarn
	}
	ctx := context.TODO() // hclog has no context
	if !s.log.Enabled(ctx, to) {
		return
	}
	// An hclog.Format is a format string followed by its arguments, which slog would print as a
	// list.
	for i, a := range args {
		if f, ok := a.(hclog.Format); ok && len(f) > 0 {
			args[i] = fmt.Sprintf(fmt.Sprint(f[0]), f[1:]...)
		}
	}
	s.log.Log(ctx, to, msg, args...)
}

// isRoutine reports whether Raft logs msg whenever another node is down.
func isRoutine(msg string) bool {
	for _, m := range []string{"heartbeat", "appendEntries", "Vote RPC", "pipeline", "connection", "incoming command", "flush response"} {
		if strings.Contains(msg, m) {
			return true
		}
	}
	return false
}
