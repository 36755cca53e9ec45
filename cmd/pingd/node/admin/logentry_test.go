package admin

import (
	"io"
	"log/slog"
	"testing"
)

// Output.Troubles returns the warnings and errors in both formats of the log, with their attributes
// except "component". Other lines neither displace them nor are mistaken for them.
func TestLogEntries(t *testing.T) {
	for name, logger := range map[string]func(io.Writer) *slog.Logger{
		"text": func(w io.Writer) *slog.Logger { return slog.New(slog.NewTextHandler(w, nil)) },
		"json": func(w io.Writer) *slog.Logger { return slog.New(slog.NewJSONHandler(w, nil)) },
	} {
		out := new(Output)
		log := logger(out)
		log.Warn("store node failed", "component", "client", "err", `dial "x"`)
		for range maxLines {
			log.Info("level=WARN", "was", "ERROR")
		}
		log.Error("gone")
		got := out.Troubles()
		if len(got) != 2 || got[0].Text != `store node failed: err="dial \"x\""` || got[0].Level != slog.LevelWarn || got[0].Time.IsZero() {
			t.Errorf("%s: %+v", name, got)
		} else if got[1].Text != "gone" || got[1].Level != slog.LevelError {
			t.Errorf("%s: %+v", name, got[1])
		}
	}
}

// Whatever the line, a parsed entry is a warning or an error, and its text is at most a small
// multiple of the line's length.
func FuzzLogEntry(f *testing.F) {
	f.Add(`time=2026-01-02T03:04:05.678Z level=WARN msg="a b" err=c`)
	f.Add(`time=2026-01-02T03:04:05Z level=ERROR+2 msg="a`)
	f.Add(`{"time":"2026-01-02T03:04:05Z","level":"WARN","msg":"a","err":{"b":[1]}}`)
	f.Add(`panic: nil`)
	f.Fuzz(func(t *testing.T, line string) {
		if e, ok := parseEntry(line); ok && (e.Level < slog.LevelWarn || len(e.Text) > 8*len(line)+8) {
			t.Errorf("%q: %+v", line, e)
		}
	})
}
