package node

import (
	"bytes"
	"strings"
	"testing"

	"pingd/cmd/pingd/config"
)

// --log-level and --log-format select what is logged and how. Each case logs a debug line and a
// warning. want is a part of the output, or empty for no output.
func TestLogger(t *testing.T) {
	for _, tt := range []struct{ level, format, want string }{
		{"warn", "text", "level=WARN msg=w"},
		{"error", "json", ""},
		{"debug", "json", `"msg":"d"`},
	} {
		var out bytes.Buffer
		log, _ := NewLogger(&out, config.Options{General: config.General{LogLevel: tt.level, LogFormat: tt.format}})
		log.Debug("d")
		log.Warn("w")
		if !strings.Contains(out.String(), tt.want) || (tt.want == "" && out.Len() > 0) {
			t.Errorf("%s %s: got %q", tt.level, tt.format, &out)
		}
	}
}
