//go:build e2e

package main

import (
	"fmt"

	"pingd/integration/loadgen"
)

// proxyResult is the result of one proxy under one shape. Values are medians of the rounds, and
// ratios are medians of the per-round ratios. A ratio is 0 if the other proxy was not measured.
type proxyResult struct {
	Shape   string  `json:"shape"`
	Proxy   string  `json:"proxy"`
	CPU     float64 `json:"cpu_us"` // per request, user and system
	User    float64 `json:"user_us"`
	Rate    float64 `json:"req_s"`
	P50     float64 `json:"p50_ms"`
	P99     float64 `json:"p99_ms"`
	RSS     float64 `json:"rss_mib"`
	PerIdle float64 `json:"idle_client_kib"` // memory per idle connection
	Failed  int64   `json:"failed"`          // all rounds

	CPUToHAProxy  float64 `json:"cpu_to_haproxy"`
	CPUToNginx    float64 `json:"cpu_to_nginx"`
	CPUToPingd    float64 `json:"cpu_to_pingd"`
	RateToHAProxy float64 `json:"req_s_to_haproxy"`
	P99ToHAProxy  float64 `json:"p99_to_haproxy"`
	RateToNginx   float64 `json:"req_s_to_nginx"`
	P99ToNginx    float64 `json:"p99_to_nginx"`
	P99ToPingd    float64 `json:"p99_to_pingd"`

	BaselineP99   float64 `json:"p99_calm_ms"` // for the shape with slow clients: the p99 before they connected
	P99ToBaseline float64 `json:"p99_to_calm"`
}

// proxyReport is the result of "bench proxy".
type proxyReport struct {
	Machine machine       `json:"machine"`
	Proxies []string      `json:"proxies"`
	Results []proxyResult `json:"figures"`
}

// results summarizes the rounds of one shape, with one result for each proxy.
func (m *proxyComparison) results() []proxyResult {
	cpu := func(r proxyRound) float64 { return r.cpu }
	rate := func(r proxyRound) float64 { return r.rate }
	p99 := func(r proxyRound) float64 { return loadgen.Millis(r.p99) }
	var results []proxyResult
	for i, p := range m.proxies {
		result := proxyResult{
			Shape: m.shape.String(), Proxy: p.Name(),
			CPU: loadgen.Median(m.roundValues(i, cpu)), Rate: loadgen.Median(m.roundValues(i, rate)), P99: loadgen.Median(m.roundValues(i, p99)),
			User:    loadgen.Median(m.roundValues(i, func(r proxyRound) float64 { return r.user })),
			P50:     loadgen.Median(m.roundValues(i, func(r proxyRound) float64 { return loadgen.Millis(r.p50) })),
			RSS:     loadgen.Median(m.roundValues(i, func(r proxyRound) float64 { return r.rss })),
			PerIdle: loadgen.Median(m.roundValues(i, func(r proxyRound) float64 { return r.perIdleClient })),

			CPUToHAProxy: m.ratio(i, "haproxy", cpu), CPUToNginx: m.ratio(i, "nginx", cpu), CPUToPingd: m.ratio(i, "pingd", cpu),
			RateToHAProxy: m.ratio(i, "haproxy", rate), P99ToHAProxy: m.ratio(i, "haproxy", p99),
			RateToNginx: m.ratio(i, "nginx", rate), P99ToNginx: m.ratio(i, "nginx", p99), P99ToPingd: m.ratio(i, "pingd", p99),
		}
		if m.shape.kind == shapeSlow {
			result.BaselineP99 = loadgen.Median(m.roundValues(i, baselineMillis))
			result.P99ToBaseline = loadgen.Ratio(m.roundValues(i, p99), m.roundValues(i, baselineMillis))
		}
		for _, r := range m.rounds[i] {
			result.Failed += r.failed
		}
		results = append(results, result)
	}
	return results
}

// print prints up to three tables: for shapes with normal load, with idle connections, and with
// slow clients.
func (r *proxyReport) print(env *session) error {
	if env.JSON {
		return writeJSON(env.Stdout, r)
	}
	fmt.Fprintln(env.Stdout, r.Machine)
	load := table{Header: []string{
		"shape", "proxy", "CPU us/req", "(user)", "req/s", "p50 ms", "p99 ms", "RSS MiB", "failed",
		"CPU/haproxy", "CPU/nginx", "CPU/pingd", "req/s / haproxy", "req/s / nginx", "p99/haproxy", "p99/nginx", "p99/pingd",
	}}
	idle := table{Header: []string{"shape", "proxy", "KiB per client", "RSS MiB"}}
	slow := table{Header: []string{"shape", "proxy", "p99 ms before", "p99 ms with slow clients", "ratio", "failed"}}
	ratio := func(v float64) string {
		if v == 0 {
			return "-"
		}
		return fmt.Sprintf("%.2f", v)
	}
	for _, result := range r.Results {
		if result.BaselineP99 > 0 { // only the shape with slow clients has a baseline
			addSlowRow(&slow, result)
			continue
		}
		if result.CPU == 0 { // only the shape with idle connections makes no requests
			idle.Add(result.Shape, result.Proxy, fmt.Sprintf("%.2f", result.PerIdle), fmt.Sprintf("%.0f", result.RSS))
			continue
		}
		load.Add(result.Shape, result.Proxy, fmt.Sprintf("%.1f", result.CPU), fmt.Sprintf("%.1f", result.User), formatRate(result.Rate),
			formatMillis(result.P50), formatMillis(result.P99), fmt.Sprintf("%.0f", result.RSS), formatCount(result.Failed),
			ratio(result.CPUToHAProxy), ratio(result.CPUToNginx), ratio(result.CPUToPingd), ratio(result.RateToHAProxy), ratio(result.RateToNginx),
			ratio(result.P99ToHAProxy), ratio(result.P99ToNginx), ratio(result.P99ToPingd))
	}
	for _, t := range []table{load, idle, slow} {
		if len(t.Rows) == 0 {
			continue
		}
		if err := t.Write(env.Stdout); err != nil {
			return err
		}
	}
	return nil
}
