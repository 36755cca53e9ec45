//go:build e2e

package main

import (
	"compress/gzip"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// initialPageBytes measures how much of the monitor's event stream its page needs before it can
// render. It counts compressed bytes, and stops at the end of the first event.
func TestInitialPageBytes(t *testing.T) {
	text := "event: hello\ndata: " + strings.Repeat("x", 300_000) + "\n\n"
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Accept-Encoding") != "gzip" {
			t.Errorf("headers %v", r.Header)
		}
		w.Header().Set("Content-Encoding", "gzip")
		z := gzip.NewWriter(w)
		_, _ = io.WriteString(z, text)
		_ = z.Flush()
		_ = http.NewResponseController(w).Flush()
		<-r.Context().Done() // the stream stays open
	}))
	defer srv.Close()
	if n, err := initialPageBytes(t.Context(), strings.TrimPrefix(srv.URL, "http://")); err != nil || n < 100 || n > 5000 {
		t.Errorf("%d bytes, %v", n, err)
	}
}
