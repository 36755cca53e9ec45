package cli

import (
	"bytes"
	"encoding/json"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pingd/cmd/pingd/config"
	"pingd/integration/testkit"
	"pingd/integration/testkit/simhttp"
	"pingd/proxy"
)

// Control characters in names, responses and errors from other machines must not reach the
// terminal.
func TestControlCharactersAreReplaced(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		const evil = "a\x1b[2J\u202eb" // clears the screen and reverses the direction of the text
		srv := simhttp.NewServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if strings.HasSuffix(r.URL.Path, "explain") {
				_ = json.NewEncoder(w).Encode([]proxy.Request{{ID: evil, Host: evil, Target: evil, Service: evil}})
				return
			}
			_ = json.NewEncoder(w).Encode([]proxy.BackendStatus{{Service: evil, Name: evil, Addr: evil, Check: evil}})
		}))
		output := func(c command) (shown string, err error) {
			var out bytes.Buffer
			var o config.Options
			o.AdminAddr = strings.TrimPrefix(srv.URL, "http://")
			err = c.Run(t.Context(), simulatedEnv(t, o, &out))
			return out.String(), err
		}
		for name, c := range map[string]command{"servers": &serversCmd{}, "explain": &explainCmd{ID: "x"}} {
			shown, err := output(c)
			if err != nil || strings.ContainsAny(shown, "\x1b\u202e") || !strings.Contains(shown, "a.[2J.b") || !strings.Contains(shown, "\n") {
				t.Errorf("%s: %q, %v", name, shown, err)
			}
		}
		if shown, err := output(&serversCmd{jsonFlag: jsonFlag{JSON: true}}); err != nil || !json.Valid([]byte(shown)) || !strings.Contains(shown, "\u202e") {
			t.Errorf("JSON must be complete: %q, %v", shown, err)
		}
		file := filepath.Join(t.TempDir(), "dump.rdb")
		// A minimal RDB file: the header, the field redis-ver with an escape sequence, the end
		// marker and an empty checksum.
		if err := os.WriteFile(file, []byte("REDIS0009\xfa\x09redis-ver\x06"+"7\x1b[2J."+"\xff"+strings.Repeat("\x00", 8)), 0o600); err != nil {
			t.Fatal(err)
		}
		var out bytes.Buffer
		if err := (&checkFilesCmd{file}).Run(t.Context(), newEnv(config.Options{}, nil, &out, &out)); err != nil || !strings.Contains(out.String(), "Redis 7.[2J.") {
			t.Errorf("a file: %q, %v", &out, err)
		}
		var msg bytes.Buffer
		exitStatusFor(&msg, errors.New("ask h1: "+evil+"\nhint: try again"))
		if msg.String() != "pingd: ask h1: a.[2J.b\nhint: try again\n" {
			t.Errorf("printed %q", &msg)
		}
	})
}
