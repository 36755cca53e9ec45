package replica

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"strings"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// newRaftLogger returns a logger for hashicorp/raft and its log stores that writes to l. Raft logs
// an error for each failed heartbeat, and this package already logs what an operator needs to know.
// Raft's messages therefore become debug messages, except for unusual errors, which become
// warnings.
func newRaftLogger(l *slog.Logger) hclog.Logger {
	// The level Off stops hclog from formatting messages. The sink still receives all of them.
	h := hclog.NewInterceptLogger(&hclog.LoggerOptions{Output: io.Discard, Level: hclog.Off})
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
	for i, arg := range args {
		switch arg := arg.(type) {
		case hclog.Format: // a format string and its arguments, which slog would print as a list
			if len(arg) > 0 {
				args[i] = fmt.Sprintf(fmt.Sprint(arg[0]), arg[1:]...)
			}
		case raft.Server: // its address may be invalid: see storePeerAddress
			args[i] = arg.ID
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
