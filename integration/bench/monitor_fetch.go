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

// awaitData waits for a monitor's first answer and its first data, counted from
// when it was started.
func (w *hostMonitor) awaitData(ctx context.Context, began time.Time) error {
	ctx, cancel := context.WithTimeout(ctx, startWithin)
	defer cancel()
	home := "http://" + w.Addr + "/"
	if err := w.WaitReady(ctx, procs.RespondsOK(home)); err != nil {
		return err
	}
	w.StartMS = loadgen.Millis(time.Since(began))
	err := w.WaitReady(ctx, func(ctx context.Context) error {
		body, err := fetchOK(ctx, "http://"+w.Addr+w.first, "")
		if err == nil && !hasData(body) {
			err = errors.New("no data yet")
		}
		return err
	})
	w.DataMS = loadgen.Millis(time.Since(began))
	return err
}

// hasData reports whether an answer holds a value of the CPU's use: node_exporter's
// metrics, pingd's series, or a row of netdata's.
func hasData(body []byte) bool {
	if bytes.Contains(body, []byte("node_cpu_seconds_total{")) {
		return true
	}
	var a struct {
		Avg  map[string][]*float64
		Data [][]*float64
	}
	if json.Unmarshal(body, &a) != nil {
		return false
	}
	some := func(v *float64) bool { return v != nil }
	return slices.ContainsFunc(a.Avg["cpu.busy"], some) ||
		len(a.Data) > 0 && len(a.Data[0]) > 1 && slices.ContainsFunc(a.Data[0][1:], some)
}

// fetchOK gets an address. With an encoding, the body stays compressed.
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

// scrapeMetrics fetches the metrics of each monitor once a second and records how long
// the answers took.
func scrapeMetrics(ctx context.Context, all []*hostMonitor, d time.Duration) error {
	took := make([][]time.Duration, len(all))
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for end := time.Now().Add(d); time.Now().Before(end); {
		for i, w := range all {
			began := time.Now()
			body, err := fetchOK(ctx, "http://"+w.Addr+w.metrics, "identity")
			if err != nil {
				return fmt.Errorf("metrics of %s: %w", w.Name, err)
			}
			took[i] = append(took[i], time.Since(began))
			w.Metrics = len(body)
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	for i, w := range all {
		w.WorstMS = loadgen.Millis(slices.Max(took[i]))
		w.MetricsMS = loadgen.Millis(loadgen.Median(took[i]))
	}
	return nil
}

var pageParts = regexp.MustCompile(`(?:src|href)="([^"]+\.(?:js|css)[^"]*)"`)

// weighPage returns the compressed size of a page with the scripts and styles that its
// HTML names. Scripts may load more.
func weighPage(ctx context.Context, home string) (size, requests int, err error) {
	html, err := fetchOK(ctx, home, "")
	if err != nil {
		return 0, 0, err
	}
	base, err := url.Parse(home)
	if err != nil {
		return 0, 0, err
	}
	addresses := []string{home}
	for _, m := range pageParts.FindAllStringSubmatch(string(html), -1) {
		u, err := base.Parse(m[1])
		if err == nil && u.Host == base.Host && !slices.Contains(addresses, u.String()) {
			addresses = append(addresses, u.String())
		}
	}
	for _, a := range addresses {
		body, err := fetchOK(ctx, a, "gzip")
		if err != nil {
			if strings.Contains(err.Error(), "404") {
				continue // netdata's page names files that Debian leaves out
			}
			return 0, 0, err
		}
		size += len(body)
		requests++
	}
	return size, requests, nil
}
