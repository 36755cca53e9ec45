//go:build e2e

package main

import (
	"bytes"
	"compress/gzip"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// hasData recognizes a value for CPU usage in the responses of node_exporter (text), pingd ("avg")
// and netdata ("data", whose first column is the time).
func TestHasData(t *testing.T) {
	for body, want := range map[string]bool{
		`node_cpu_seconds_total{cpu="0",mode="idle"} 1`:                   true,
		`{"avg":{"cpu.busy":[null,3.5]}}`:                                 true,
		`{"avg":{"cpu.busy":[null]}}`:                                     false,
		`{"avg":{}}`:                                                      false,
		`{"labels":["time","user"],"data":[[1700000000,2.5]]}`:            true,
		`{"labels":["time","user"],"data":[[1700000000,null]]}`:           false,
		`{"labels":["time"],"data":[]}`:                                   false,
		`No metrics where matched to query.`:                              false,
		`# HELP node_cpu_seconds_total Seconds the CPUs spent.`:           false,
		`{"avg":{"mem.used":[1]}}`:                                        false,
		`{"labels":["time","user","system"],"data":[[1,null,0.1],[0,0]]}`: true,
	} {
		if got := hasData([]byte(body)); got != want {
			t.Errorf("%s: %v", body, got)
		}
	}
}

// The size of a page is the compressed size of its HTML and assets, excluding assets on other
// hosts.
func TestMeasurePageSize(t *testing.T) {
	sent := 0
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body := map[string]string{
			"/":           `<link href="app.css?v=1"><script src="/app.js"></script><script src="/app.js"></script><script src="http://127.0.0.9/other.js"></script><script src="gone.js">`,
			"/app.js":     strings.Repeat("x", 10000),
			"/app.css":    "p{}",
			"/favicon.ic": "",
		}[r.URL.Path]
		if body == "" {
			http.NotFound(w, r)
			return
		}
		var zipped bytes.Buffer
		z := gzip.NewWriter(&zipped)
		_, _ = z.Write([]byte(body))
		_ = z.Close()
		w.Header().Set("Content-Encoding", "gzip")
		n, _ := w.Write(zipped.Bytes())
		sent += n
	}))
	defer srv.Close()
	defer http.DefaultClient.CloseIdleConnections()
	size, requests, err := measurePageSize(t.Context(), srv.URL+"/")
	if err != nil || requests != 3 || size >= sent || size > 1000 { // the HTML was sent twice, but counts once
		t.Errorf("%d bytes in %d requests, %v; %d sent", size, requests, err, sent)
	}
	if _, _, err := measurePageSize(t.Context(), srv.URL+"/none"); err == nil || !strings.Contains(err.Error(), "404") {
		t.Errorf("missing page: got %v, want a 404 error", err)
	}
}

// The table shows each monitor's values and their ratios to pingd's. The page of netdata has 2048
// KiB, which is 102.40 times pingd's.
func TestMonitorTable(t *testing.T) {
	var out bytes.Buffer
	err := monitorTable([]*hostMonitor{
		{Name: "pingd", StartMS: 20, DataMS: 300, IdleCPU: 0.5, ScrapedCPU: 0.6, RSS: 30, PageBytes: 20 << 10, PageRequests: 3, MetricsBytes: 50 << 10, MetricsMS: 2, MetricsWorstMS: 4},
		{Name: "netdata", StartMS: 200, DataMS: 3000, IdleCPU: 1.5, ScrapedCPU: 1.8, RSS: 90, PageBytes: 2 << 20, PageRequests: 9, MetricsBytes: 200 << 10, MetricsMS: 6, MetricsWorstMS: 18},
		{Name: "node_exporter"},
	}).Write(&out)
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"netdata / pingd", "10.00", "3.00", "2048", "102.40"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("no %q in\n%s", want, &out)
		}
	}
}
