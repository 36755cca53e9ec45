package node

import (
	"testing"
	"time"

	"pingd/monitor/api"
)

// An entry of SLOWLOG GET is [ID, Unix time, microseconds, arguments, client address, client name].
// It is converted for the monitor page, and marked as Own if pingd itself sent the command: if it
// is a PINGD command, or uses a key under /pingd/ or under the prefix of the backends, here /app/.
// Malformed entries are refused.
func TestSlowCommand(t *testing.T) {
	got, ok := parseSlowLogEntry("h1", "/app/", []any{int64(3), int64(1767225600), int64(12500), []any{"SET", "a key", "\x00"}, "10.0.0.7:4711", "web"})
	want := api.SlowCommand{Time: time.Unix(1767225600, 0).UTC(), Store: "h1", MS: 12.5, Command: `SET "a key" "\x00"`, Client: "10.0.0.7:4711 web"}
	if !ok || got != want {
		t.Errorf("%+v, want %+v", got, want)
	}
	for first, own := range map[string]bool{"SET": false, "/app/servers/a": true, "/pingd/nodes/a": true, "PINGD": true} {
		if got, _ := parseSlowLogEntry("h1", "/app/", []any{int64(3), int64(1), int64(1), []any{first}}); got.Own != own {
			t.Errorf("%s: own %v", first, got.Own)
		}
	}
	for _, entry := range []any{nil, "x", []any{}, []any{int64(1), "x", int64(2), []any{}}, []any{int64(1), int64(1), int64(2), nil}} {
		if c, ok := parseSlowLogEntry("h1", "/app/", entry); ok {
			t.Errorf("%v is %+v", entry, c)
		}
	}
}
