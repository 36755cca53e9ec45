package monitor

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"pingd/kv/backoff"
	"pingd/monitor/api"
	"pingd/monitor/history"
	"pingd/monitor/series"
)

// clusterSeries returns the patterns of the series that every monitor of a cluster records. The
// series of a host exist only on that host's monitor.
func clusterSeries() []string {
	var patterns []string
	for i := range series.Families {
		if f := &series.Families[i]; f.Cluster {
			patterns = append(patterns, f.Name+".*")
		}
	}
	return patterns
}

const (
	maxBackfillBytes = 64 << 20
	backfillTimeout  = 20 * time.Second
	// backfillPause is the pause between two requests, so that copying a month causes little load.
	backfillPause = time.Second
)

// backfill copies the missing parts of the long-term history from another monitor. Parts are
// missing if this monitor is new to the cluster or was down for a long time.
func (m *Monitor) backfill(ctx context.Context, now time.Time, pause time.Duration) {
	peer, ok := m.peerMonitor()
	if !ok || !m.history.OnDisk() {
		return
	}
	client := &http.Client{Timeout: backfillTimeout, Transport: &http.Transport{DialContext: m.cfg.Dial, DialTLSContext: m.cfg.DialTLS}}
	defer client.CloseIdleConnections()
	copied := 0
	// Every monitor records probeSeries in each second in which the cluster responds, so the gaps
	// of that series stand for the gaps of all cluster series.
	for _, gap := range m.history.Missing(probeSeries, now.Unix()) {
		if ctx.Err() != nil {
			return
		}
		response, err := fetchSeries(ctx, client, peer, gap)
		if err != nil {
			m.cfg.Logger.Debug("could not copy history from another monitor", "component", "monitor", "err", err)
			return
		}
		start, points := response.Unpack()
		if m.history.Backfill(gap, start, points) {
			copied++
		}
		if !backoff.Sleep(ctx, pause) {
			return
		}
	}
	if copied > 0 {
		m.cfg.Logger.Info("copied history from another monitor", "component", "monitor", "from", peer.Base, "parts", copied)
	}
}

// peerMonitor returns the other live monitor whose name sorts first.
func (m *Monitor) peerMonitor() (api.Peer, bool) {
	if m.cfg.Peer == nil {
		return api.Peer{}, false
	}
	for _, n := range m.state.Cluster().Nodes { // sorted by name
		if n.Alive && n.Name != m.cfg.Name && slices.Contains(n.Roles, "monitor") {
			if p, ok := m.cfg.Peer(n.Name); ok {
				return p, true
			}
		}
	}
	return api.Peer{}, false
}

// fetchSeries requests all cluster series for the period and resolution of q from another monitor.
func fetchSeries(ctx context.Context, client *http.Client, peer api.Peer, q history.Query) (*api.Series, error) {
	v := url.Values{"name": {strings.Join(clusterSeries(), ",")}, "minmax": {"1"}}
	for key, n := range map[string]int64{"from": q.From, "to": q.To, "step": q.Step} {
		v.Set(key, strconv.FormatInt(n, 10))
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, peer.Base+"/api/v1/series?"+v.Encode(), nil)
	if err != nil {
		return nil, fmt.Errorf("request history from %s: %w", peer.Base, err)
	}
	req.Header = peer.Header.Clone()
	resp, err := client.Do(req)
	if err != nil {
		return nil, fmt.Errorf("request history: %w", err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("request history from %s: %s", peer.Base, resp.Status)
	}
	response := &api.Series{}
	if err := json.NewDecoder(io.LimitReader(resp.Body, maxBackfillBytes)).Decode(response); err != nil {
		return nil, fmt.Errorf("read history from %s: %w", peer.Base, err)
	}
	if response.Step != q.Step || response.From%q.Step != 0 {
		return nil, errors.New("the other monitor responded with a different resolution")
	}
	return response, nil
}
