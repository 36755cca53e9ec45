package sim

import (
	"context"
	"log/slog"
	"time"

	"pingd/kv/replica/consistency"
)

// compareInterval makes the nodes compare their data several times per run, while faults are
// active. Plans with long election timeouts last much longer, so they use a longer interval.
func (p *plan) compareInterval() time.Duration {
	if p.electionTimeout >= time.Second {
		return time.Minute
	}
	return time.Second
}

// mismatchWatcher is a log handler that fails the run when a node logs that the hashes of the
// nodes' data differ. A node acts on a mismatch only after a second round has confirmed it, but in
// the simulation even the first is a bug.
type mismatchWatcher struct{ n *node }

func (m mismatchWatcher) Enabled(_ context.Context, l slog.Level) bool { return l >= slog.LevelWarn }
func (m mismatchWatcher) WithAttrs([]slog.Attr) slog.Handler           { return m }
func (m mismatchWatcher) WithGroup(string) slog.Handler                { return m }

func (m mismatchWatcher) Handle(_ context.Context, r slog.Record) error {
	if r.Message == consistency.MismatchMessage {
		m.n.w.fail("%s finds that the hashes of the nodes differ", m.n.name)
	}
	return nil
}
