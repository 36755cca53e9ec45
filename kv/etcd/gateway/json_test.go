package gateway

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"

	"pingd/kv/etcd/v3api"
)

func FuzzRemoveSpaces(f *testing.F) {
	f.Add(`{"a": "b c", "d": ["\\", " \" ", 1]}`)
	f.Fuzz(func(t *testing.T, text string) {
		var want bytes.Buffer
		if json.Compact(&want, []byte(text)) != nil || strings.ContainsAny(text, "\t\r\n") {
			return // protojson does not write such text
		}
		if got := removeSpaces([]byte(text)); !bytes.Equal(got, want.Bytes()) {
			t.Errorf("got %s, want %s", got, &want)
		}
	})
}

func TestEveryPathHasHandler(t *testing.T) {
	g := New(v3api.New(v3api.Config{}))
	for path, method := range methodsByPath {
		if g.unary[method] == nil && g.streams[method].Handler == nil {
			t.Errorf("%s: %s is not registered", path, method)
		}
	}
}
