package replica

import (
	"bytes"
	"errors"
	"log/slog"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// newBufferedLogger returns a logger that writes to a buffer, without times.
func newBufferedLogger(level slog.Level) (hclog.Logger, *bytes.Buffer) {
	var out bytes.Buffer
	h := slog.NewTextHandler(&out, &slog.HandlerOptions{Level: level, ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey {
			return slog.Attr{}
		}
		return a
	}})
	return newRaftLogger(slog.New(h)), &out
}

// TestRaftLogAtInfo: only errors that are not routine while a node is down are logged,
// as warnings.
func TestRaftLogAtInfo(t *testing.T) {
	for _, test := range []struct {
		log  func(hclog.Logger)
		want string // empty: nothing is logged
	}{
		{func(l hclog.Logger) { l.Error("failed to commit logs", "error", errors.New("disk full")) }, "level=WARN msg=\"failed to commit logs\" component=raft error=\"disk full\"\n"},
		{func(l hclog.Logger) { l.Error("failed to heartbeat to", "peer", "a") }, ""},
		{func(l hclog.Logger) { l.Error("failed to appendEntries to", "peer", "a") }, ""},
		{func(l hclog.Logger) { l.Error("failed to make requestVote RPC", "error", "x") }, ""},
		{func(l hclog.Logger) { l.Error("failed to decode incoming command") }, ""},
		{func(l hclog.Logger) { l.Error("failed to accept connection") }, ""},
		{func(l hclog.Logger) { l.Warn("heartbeat timeout reached, starting election") }, ""},
		{func(l hclog.Logger) { l.Info("entering leader state") }, ""},
		{func(l hclog.Logger) { l.Debug("votes", "needed", 2) }, ""},
		{func(l hclog.Logger) { l.Trace("x") }, ""},
	} {
		l, out := newBufferedLogger(slog.LevelInfo)
		test.log(l)
		if out.String() != test.want {
			t.Errorf("logged %q, want %q", out, test.want)
		}
	}
}

// TestRaftLogAtDebug: all messages are logged at the debug level, except errors that
// are not routine.
func TestRaftLogAtDebug(t *testing.T) {
	l, out := newBufferedLogger(slog.LevelDebug)
	l.Debug("votes", "needed", 2, "text", hclog.Fmt("%d of %d", 1, 3))
	l.Error("failed to heartbeat to", "peer", "a")
	l.Error("failed to snapshot")
	l.Named("wal").With("segment", 7).Info("segment sealed")
	want := []string{
		`level=DEBUG msg=votes component=raft needed=2 text="1 of 3"`,
		`level=DEBUG msg="failed to heartbeat to" component=raft peer=a`,
		`level=WARN msg="failed to snapshot" component=raft`,
		`level=DEBUG msg="segment sealed" component=raft`,
	}
	lines := strings.Split(strings.TrimSpace(out.String()), "\n")
	if len(lines) != len(want) {
		t.Fatalf("%d lines:\n%s", len(lines), out)
	}
	for i, w := range want {
		if !strings.HasPrefix(lines[i], w) {
			t.Errorf("line %q, want %q", lines[i], w)
		}
	}
	if !strings.Contains(lines[3], "segment=7") {
		t.Errorf("an attribute of With is missing: %q", lines[3])
	}
}

// TestRaftLogArguments: the message is logged whatever the arguments are.
func TestRaftLogArguments(t *testing.T) {
	l, out := newBufferedLogger(slog.LevelDebug)
	for _, args := range [][]any{nil, {"alone"}, {1, 2}, {"k", nil}, {"k", hclog.Format{"%d", "x"}}} {
		out.Reset()
		l.Info("message", args...)
		if !strings.Contains(out.String(), "msg=message") {
			t.Errorf("%v: %q", args, out)
		}
	}
}

// TestRaftLogNamesAFollowerByID: Raft may copy a follower's address while it changes (see
// storePeerAddress), so the log must not read the address.
func TestRaftLogNamesAFollowerByID(t *testing.T) {
	l, out := newBufferedLogger(slog.LevelInfo)
	l.Error("peer has newer term, stopping replication", "peer", raft.Server{ID: "s2", Address: "10.0.0.2:7000"})
	if !strings.HasSuffix(out.String(), " peer=s2\n") {
		t.Errorf("logged %q, want only the ID of the follower", out)
	}
}

// formatCounter counts how often it is formatted.
type formatCounter struct{ calls int }

func (c *formatCounter) String() string {
	c.calls++
	return "counted"
}

// TestRaftLogFormatsOnlyInTheSink: no other code reads the arguments of a message.
func TestRaftLogFormatsOnlyInTheSink(t *testing.T) {
	l, _ := newBufferedLogger(slog.LevelInfo)
	var peer formatCounter
	l.Error("failed to pipeline appendEntries", "peer", &peer)
	if peer.calls != 0 {
		t.Errorf("an argument of a message that is not logged was formatted %d times", peer.calls)
	}
}
