//go:build e2e

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"pingd/integration/loadgen"

	"pingd/integration/testkit/procs"
)

// awaitData waits for a monitor's first response and first data, and records both times relative to
// began.
func (monitor *hostMonitor) awaitData(ctx context.Context, began time.Time) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	home := "http://" + monitor.Addr + "/"
	if err := monitor.WaitReady(ctx, procs.RespondsOK(home)); err != nil {
		return err
	}
	monitor.StartMS = loadgen.Millis(time.Since(began))
	err := monitor.WaitReady(ctx, func(ctx context.Context) error {
		body, err := fetchOK(ctx, "http://"+monitor.Addr+monitor.cpuPath, "")
		if err == nil && !hasData(body) {
			err = errors.New("no data yet")
		}
		return err
	})
	monitor.DataMS = loadgen.Millis(time.Since(began))
	return err
}

// hasData reports whether a response contains a value for CPU usage. It recognizes node_exporter's
// metrics, pingd's series and netdata's rows.
func hasData(body []byte) bool {
	if bytes.Contains(body, []byte("node_cpu_seconds_total{")) {
		return true
	}
	var response struct {
		Avg  map[string][]*float64 // pingd: the values of each series, nil where there is none
		Data [][]*float64          // netdata
	}
	if json.Unmarshal(body, &response) != nil {
		return false
	}
	isSet := func(v *float64) bool { return v != nil }
	if slices.ContainsFunc(response.Avg["cpu.busy"], isSet) {
		return true
	}
	// The first column of a netdata row is the time.
	return len(response.Data) > 0 && len(response.Data[0]) > 1 && slices.ContainsFunc(response.Data[0][1:], isSet)
}

// fetchOK returns the body at a URL, or an error unless the status is 200. If encoding is not
// empty, it is sent as Accept-Encoding and the body is not decompressed.
func fetchOK(ctx context.Context, address, encoding string) ([]byte, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return nil, err
	}
	r.Header.Set("Accept", "text/html,*/*;q=0.1")
	if encoding != "" {
		r.Header.Set("Accept-Encoding", encoding)
	}
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", address, resp.Status)
	}
	return body, err
}

// scrapeMetrics fetches the metrics of each monitor once a second and records the response times.
func scrapeMetrics(ctx context.Context, all []*hostMonitor, d time.Duration) error {
	latencies := make([][]time.Duration, len(all))
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for end := time.Now().Add(d); time.Now().Before(end); {
		for i, w := range all {
			began := time.Now()
			body, err := fetchOK(ctx, "http://"+w.Addr+w.metricsPath, "identity")
			if err != nil {
				return fmt.Errorf("metrics of %s: %w", w.Name, err)
			}
			latencies[i] = append(latencies[i], time.Since(began))
			w.MetricsBytes = len(body)
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	for i, w := range all {
		w.MetricsWorstMS = loadgen.Millis(slices.Max(latencies[i]))
		w.MetricsMS = loadgen.Millis(loadgen.Median(latencies[i]))
	}
	return nil
}

var assetPattern = regexp.MustCompile(`(?:src|href)="([^"]+\.(?:js|css)[^"]*)"`)

// measurePageSize returns the compressed size of a page and of the scripts and style sheets that
// its HTML references. Anything that the scripts load is not counted.
func measurePageSize(ctx context.Context, home string) (size, requests int, err error) {
	html, err := fetchOK(ctx, home, "")
	if err != nil {
		return 0, 0, err
	}
	base, err := url.Parse(home)
	if err != nil {
		return 0, 0, err
	}
	addresses := []string{home}
	for _, m := range assetPattern.FindAllStringSubmatch(string(html), -1) {
		u, err := base.Parse(m[1])
		if err == nil && u.Host == base.Host && !slices.Contains(addresses, u.String()) {
			addresses = append(addresses, u.String())
		}
	}
	for _, a := range addresses {
		body, err := fetchOK(ctx, a, "gzip")
		if err != nil {
			if strings.Contains(err.Error(), "404") {
				continue // netdata's page references files that Debian's package omits
			}
			return 0, 0, err
		}
		size += len(body)
		requests++
	}
	return size, requests, nil
}
