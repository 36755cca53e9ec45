package top

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"pingd/monitor/alert"
	"pingd/monitor/api"
	"pingd/monitor/cluster"
	"pingd/monitor/host"
	"pingd/monitor/termtext"
)

// Lines renders a snapshot for a screen of the given width: first the verdict, the leader and the
// latest event, then the key figures, then the tables. Tables that have a column named sortColumn
// are sorted by it. Lines is a pure function.
//
// A Line is a list of Spans, each a text with a style. In the header of a table, a trailing space
// makes the column left-aligned. Snapshot.value returns the latest value of a series such as
// "cpu.busy", or NaN if there is none, which is shown as a dash.
func Lines(s *Snapshot, screenWidth int, sortColumn string, now time.Time) []Line {
	return append(verdictLines(s, now), overview(s, layout{width: screenWidth, sortColumn: sortColumn, now: now})...)
}

// overview renders the overview tab, without the verdict.
func overview(s *Snapshot, l layout) []Line {
	var out []Line
	now := l.now
	if e := headlineEvent(s.Events); e != nil {
		mark, style := severityMark(e.Severity)
		out = append(out, Line{{"  latest event  ", Dim}, {mark + " ", style}, {termtext.Sanitize(e.Text), Normal}, {"  " + api.FormatDuration(now.Sub(e.Time)) + " ago", Dim}})
	}
	out = append(out, alertLines(s, now, false /* all */)...)
	out = append(append(out, Line{}), keyFigureLines(s, l.width)...)
	out = append(append(out, Line{}), l.tables(nodeTable(s, now), storeTable(s, now), etcdTable(s), backendTable(s, now), hostTable(s), processTable(s), pastAlertTable(s, now))...)
	out = append(out, eventLines(s)...)
	for _, w := range s.Details.Warnings {
		out = append(out, Line{{"! ", Warn}, sanitizedSpan(w)})
	}
	return out
}

var wordStyles = map[cluster.Word]Style{cluster.OK: Good, cluster.Degraded: Warn, cluster.Down: Bad}

// verdictLines returns two lines: the verdict with the leader, and the cause.
func verdictLines(s *Snapshot, now time.Time) []Line {
	style, ok := wordStyles[s.Verdict.Word]
	if !ok {
		style = Info
	}
	first := Line{{s.Verdict.Sign() + " " + api.Headline(&s.Verdict, now), style}}
	switch {
	case s.Cluster.Leader != "":
		first = append(first, Span{"  ★ leader " + termtext.Sanitize(s.Cluster.Leader), Normal})
	case len(s.Cluster.Stores) > 0:
		first = append(first, Span{"  no leader", Bad})
	}
	if s.Cluster.Error != "" {
		first = append(first, Span{"  out of date: " + termtext.Sanitize(s.Cluster.Error), Warn})
	}
	return []Line{first, {{"  " + termtext.Sanitize(s.Verdict.Why), Normal}}}
}

// connectionLostLines replaces the verdict when the monitor does not respond. It says since when,
// and which other monitors to use.
func connectionLostLines(s *Snapshot, since time.Time) []Line {
	others := Line{{"  " + termtext.Sanitize(s.Details.Name) + " does not respond", Normal}}
	const maxSuggestions = 3
	for _, n := range s.Cluster.Monitors() {
		if n.Name != s.Details.Name && len(others) <= maxSuggestions {
			others = append(others, Span{". Try: pingd top --admin-addr=" + termtext.Sanitize(n.Admin), Normal})
		}
	}
	return []Line{{{"… No data since " + since.Format(time.TimeOnly), Warn}}, others}
}

// headlineEvent returns the newest event that is neither informational nor an alert or, if there is
// none, the newest event.
func headlineEvent(events []cluster.Event) *cluster.Event {
	for i := len(events) - 1; i >= 0; i-- {
		if e := &events[i]; e.Severity != cluster.Info && e.Kind != "alert" {
			return e
		}
	}
	if len(events) == 0 {
		return nil
	}
	return &events[len(events)-1]
}

func severityMark(s cluster.Severity) (mark string, style Style) {
	switch s {
	case cluster.Bad:
		return "✕", Bad
	case cluster.Warn:
		return "!", Warn
	case cluster.Good:
		return "✓", Good
	}
	return "·", Info
}

// alertLines lists the current problems, each with the suggested next step. By default it shows
// only the first few and omits the problems that the monitor marks as Quiet. With all, it shows
// every problem and what still works.
func alertLines(s *Snapshot, now time.Time, all bool) []Line {
	const maxShown = 4
	var out []Line
	more := 0
	for i := range s.Alerts.Problems {
		p := &s.Alerts.Problems[i]
		if p.Quiet && !all {
			continue
		}
		if i >= maxShown && !all {
			more++
			continue
		}
		mark := Span{"! ", Warn}
		switch {
		case p.Quiet:
			mark = Span{"· ", Dim}
		case p.Silenced:
			mark = Span{"◌ silenced: ", Dim}
		case p.Severity == alert.Crit:
			mark = Span{"✕ ", Bad}
		}
		nodeAndAge := strings.TrimRight("  "+termtext.Sanitize(p.Node), " ") + "  for " + api.FormatDuration(now.Sub(time.Unix(p.Since, 0)))
		out = append(out, Line{{"  ", Normal}, mark, sanitizedSpan(p.Title), {nodeAndAge, Dim}})
		if all && p.Works != "" && !p.Quiet {
			out = append(out, Line{{"    " + termtext.Sanitize(p.Works), Dim}})
		}
		if p.Do != "" && !p.Silenced {
			out = append(out, Line{{"    do: " + termtext.Sanitize(p.Do), Normal}})
		}
	}
	if more > 0 {
		out = append(out, Line{{fmt.Sprintf("  and %d more", more), Dim}})
	}
	return out
}

// keyFigureLines returns the most important figures, with charts of the last two minutes.
func keyFigureLines(s *Snapshot, screenWidth int) []Line {
	value := s.value
	cells := []struct {
		title, text, series string
		top                 float64 // the value of a full bar; 0 scales to the maximum
		style               Style
	}{
		{"requests", formatRate(value("requests.rate")) + "/s", "requests.rate", 0, Info},
		{"errors", formatPercent(value("requests.error_share")), "requests.error_share", 5, thresholdStyle(value("requests.error_share"), 0.1, 1)},
		{"p99", formatMillis(value("latency.p99")) + "  p50 " + formatMillis(value("latency.p50")), "latency.p99", 0, Info},
		{"commits", formatRate(value("raft.commits")) + "/s  sync " + formatMillis(value("raft.fsync.p99")), "raft.commits", 0, Good},
		{"cpu", formatPercent(value("cpu.busy")) + "  waiting " + formatPercent(value("psi.cpu")), "cpu.busy", 100, thresholdStyle(value("cpu.busy"), 85, 95)},
		{"memory", formatBytes(value("mem.used")) + " of " + formatBytes(value("mem.total")), "mem.used", value("mem.total"), Info},
	}
	cellWidth := 46
	if screenWidth < 2*cellWidth {
		cellWidth = 40 // two fit on 80 columns
	}
	perLine := max(screenWidth/cellWidth, 1)
	var out []Line
	for _, c := range cells {
		if math.IsNaN(value(c.series)) {
			continue
		}
		// A cell consists of three spans.
		if len(out) == 0 || len(out[len(out)-1]) >= 3*perLine {
			out = append(out, Line{})
		}
		last := &out[len(out)-1]
		const titleWidth, valueWidth, gapWidth = 10, 22, 2
		text := fmt.Sprintf("%-*s", valueWidth, c.text)
		chartWidth := cellWidth - titleWidth - max(valueWidth, len(text)) - gapWidth
		*last = append(*last,
			Span{fmt.Sprintf("%*s ", titleWidth-1, c.title), Dim},
			Span{text, Bold},
			Span{chart(s.Past.values(c.series), chartWidth, c.top) + "  ", c.style})
	}
	return out
}

// thresholdStyle returns the style for a value with the given warning and error thresholds.
func thresholdStyle(v, warn, bad float64) Style {
	switch {
	case v > bad:
		return Bad
	case v > warn:
		return Warn
	}
	return Good
}

// nodeTable has a row for each node that covers all its roles, so that a cluster fits on a small
// screen. It is empty for a single node.
func nodeTable(s *Snapshot, now time.Time) *table {
	t := &table{header: []string{"NODE ", "STATE ", "STORE ", "BACKEND", "PROXY", "CPU", "MEMORY", "DISK"}}
	if len(s.Cluster.Nodes) < 2 {
		return t
	}
	for i := range s.Cluster.Nodes {
		n := &s.Cluster.Nodes[i]
		state := Span{"● up", Good}
		switch {
		case !n.Left.IsZero():
			state = Span{"◌ stopped", Dim}
		case !n.Alive:
			state = Span{"✕ " + api.FormatDuration(now.Sub(n.LastSeen)), Bad}
		}
		store := textSpan("–")
		for j := range s.Cluster.Stores {
			if st := &s.Cluster.Stores[j]; st.Name == n.Name && st.Alive {
				store = textSpan(termtext.Sanitize(st.State))
				if st.Name == s.Cluster.Leader {
					store = Span{"★ leader", Good}
				}
			}
		}
		row := []Span{
			sanitizedSpan(n.Name), state, store,
			textSpan(formatSeriesRate(s, "backend."+n.Name+".requests")),
			textSpan(formatSeriesRate(s, "proxy."+n.Name+".requests")),
		}
		for j := range s.Cluster.Hosts {
			if h := &s.Cluster.Hosts[j]; h.Name == n.Name && h.Alive && n.Alive {
				memory := 100 * float64(h.Memory) / max(float64(h.MemoryMax), 1)
				row = append(row, cpuSpan(100*h.CPU), textSpan(formatPercent(memory)), diskSpaceSpan(100*h.Space))
			}
		}
		t.add(row...)
	}
	return t
}

func formatSeriesRate(s *Snapshot, series string) string {
	v := s.value(series)
	if math.IsNaN(v) {
		return "–"
	}
	return formatRate(v) + "/s"
}

func storeTable(s *Snapshot, now time.Time) *table {
	t := &table{header: []string{"STORE ", "STATE ", "TERM", "COMMIT", "APPLIED", "LAG", "CONTACT", "SYNC P99", "CMD/S", "KEYS", "DATA"}}
	for i := range s.Cluster.Stores {
		n := &s.Cluster.Stores[i]
		state := Span{"● " + termtext.Sanitize(n.State), Info}
		switch {
		case !n.Alive:
			state = Span{deadLabel(n.LastSeen, now), Bad}
		case n.Name == s.Cluster.Leader:
			state = Span{"★ leader", Good}
		case !n.Voter:
			state = Span{"○ " + termtext.Sanitize(n.State), Warn}
		}
		t.add(
			sanitizedSpan(n.Name), state, valueSpan(n.Term), valueSpan(n.Commit), valueSpan(n.Applied),
			Span{fmt.Sprint(n.Lag), thresholdStyle(float64(n.Lag), 1000, 10000)},
			textSpan(formatMillis(n.LastContactMS)),
			textSpan(formatMillis(s.value("store."+n.Name+".p99"))),
			textSpan(formatRate(s.value("store."+n.Name+".commands"))),
			valueSpan(n.Keys), textSpan(formatBytes(float64(n.Bytes))),
		)
	}
	return t
}

// etcdTable has a row for each live store that serves etcd's API.
func etcdTable(s *Snapshot) *table {
	t := &table{header: []string{"ETCD API ", "REVISION", "KEYS", "LEASES", "WATCHES", "CLIENTS", "DATA", "QUOTA", "HISTORY"}}
	for i := range s.Cluster.Stores {
		n := &s.Cluster.Stores[i]
		if e := n.Etcd; e != nil && n.Alive {
			t.add(
				sanitizedSpan(n.Name), valueSpan(e.Revision), valueSpan(e.Keys), valueSpan(e.Leases), valueSpan(e.Watches), valueSpan(e.Clients),
				Span{formatBytes(float64(e.Bytes)), thresholdStyle(e.QuotaShare(), 80, 95)},
				textSpan(formatBytes(float64(e.QuotaBytes))), textSpan(formatBytes(float64(e.HistoryBytes))),
			)
		}
	}
	return t
}

// backendTable has a row for each backend, with the counters of all proxies summed. If any proxy
// does not see the backend as up, the row shows that proxy's state.
func backendTable(s *Snapshot, now time.Time) *table {
	t := &table{header: []string{"BACKEND ", "ADDRESS ", "STATE ", "CHECK ", "WEIGHT", "REQ/S", "CONNS", "QUEUE", "ERRORS", "RETRIES", "P50", "P99", "SINCE"}}
	var order []string
	sum := map[string]*cluster.Backend{}
	for i := range s.Cluster.Proxies {
		if !s.Cluster.Proxies[i].Alive {
			continue
		}
		for _, b := range s.Cluster.Proxies[i].Backends {
			total := sum[b.Name]
			if total == nil {
				sum[b.Name] = &b
				order = append(order, b.Name)
				continue
			}
			if b.State != "UP" {
				total.State = b.State
				total.Check = b.Check
				total.LastChange = b.LastChange
			}
			total.Current += b.Current
			total.Queue += b.Queue
			total.ConnErrors += b.ConnErrors
			total.RespErrors += b.RespErrors
			total.Retries += b.Retries
		}
	}
	slices.Sort(order)
	for _, n := range order {
		b := sum[n]
		state := Span{"● " + b.State, Good}
		switch b.State {
		case "UP":
		case "DOWN":
			state = Span{"✕ DOWN", Bad}
		default:
			state = Span{"◐ " + termtext.Sanitize(b.State), Warn}
		}
		series := "backend." + b.Name + "."
		failures := b.ConnErrors + b.RespErrors
		t.add(
			sanitizedSpan(b.Name), Span{termtext.Sanitize(b.Addr), Dim}, state,
			Span{termtext.Sanitize(cluster.DescribeCheck(b.Check)), Dim},
			valueSpan(b.Weight), textSpan(formatRate(s.value(series+"requests"))), valueSpan(b.Current), valueSpan(b.Queue),
			Span{fmt.Sprint(failures), thresholdStyle(float64(failures), 0, math.Inf(1))}, valueSpan(b.Retries),
			textSpan(formatMillis(s.value(series+"p50"))), textSpan(formatMillis(s.value(series+"p99"))),
			textSpan(api.FormatDuration(now.Sub(b.LastChange))),
		)
	}
	return t
}

// hostTable has a row for each host, starting with the host of the monitor. PSI C/M/I is the
// pressure stall information of Linux for CPU, memory and I/O, in percent.
func hostTable(s *Snapshot) *table {
	t := &table{header: []string{"HOST ", "CPU", "IOWAIT", "STEAL", "LOAD", "MEMORY", "PSI C/M/I", "DISK", "SPACE", "IN", "OUT"}}
	value := s.value
	add := func(host string, cpu, iowait, steal, load, mem, psiCPU, psiMemory, psiIO, disk, space, rx, tx float64) {
		t.add(
			sanitizedSpan(host), cpuSpan(cpu), textSpan(formatPercent(iowait)), textSpan(formatPercent(steal)),
			textSpan(gapsAsDashes("%.2f", load)), textSpan(formatBytes(mem)),
			textSpan(gapsAsDashes("%.0f/%.0f/%.0f", psiCPU, psiMemory, psiIO)),
			textSpan(formatPercent(disk)), diskSpaceSpan(space),
			textSpan(formatBytes(rx)+"/s"), textSpan(formatBytes(tx)+"/s"),
		)
	}
	space := 0.0
	for i := range s.Details.Spaces {
		space = max(space, 100*s.Details.Spaces[i].Used())
	}
	add(s.Details.Name, value("cpu.busy"), value("cpu.iowait"), value("cpu.steal"), value("load.1"), value("mem.used"), value("psi.cpu"), value("psi.memory"), value("psi.io"), value("disk.util"), space, value("net.rx"), value("net.tx"))
	for _, h := range s.Cluster.Hosts {
		switch {
		case h.Name == s.Details.Name:
		case !h.Alive:
			t.add(sanitizedSpan(h.Name), Span{"✕ dead", Bad})
		default:
			h := h.WithGaps()
			add(h.Name, 100*h.CPU, 100*h.Iowait, 100*h.Steal, h.Load1, float64(h.Memory), 100*h.PSICPU, 100*h.PSIMemory, 100*h.PSIIO, 100*h.DiskUtil, 100*h.Space, h.Rx, h.Tx)
		}
	}
	return t
}

func processTable(s *Snapshot) *table {
	t := &table{header: []string{"PROCESS ", "PID", "CPU", "MEMORY", "READ", "WRITE", "THREADS", "COMMAND "}, maxRows: 12}
	list := slices.SortedFunc(slices.Values(s.Details.Processes), func(a, b host.Process) int {
		return cmp.Or(cmp.Compare(b.CPU, a.CPU), cmp.Compare(b.RSS, a.RSS))
	})
	for _, p := range list {
		style := Normal
		if p.Own {
			style = Good
		}
		read, write, threads := textSpan(formatBytes(p.Read)+"/s"), textSpan(formatBytes(p.Write)+"/s"), valueSpan(p.Threads)
		if p.Partial {
			read, write, threads = textSpan("–"), textSpan("–"), textSpan("–")
		}
		t.add(Span{termtext.Sanitize(p.Name), style}, valueSpan(p.PID), textSpan(formatPercent(100*p.CPU)), textSpan(formatBytes(float64(p.RSS))), read, write,
			threads, Span{termtext.Sanitize(p.Command), Dim})
	}
	return t
}

// pastAlertTable lists the most recent problems that have ended.
func pastAlertTable(s *Snapshot, now time.Time) *table {
	t := &table{header: []string{"PAST ALERT ", "NODE ", "LASTED", "ENDED"}, maxRows: 5}
	for i := range s.Alerts.Past {
		p := &s.Alerts.Past[i]
		t.add(sanitizedSpan(p.Title), sanitizedSpan(p.Node), textSpan(api.FormatDuration(p.Duration())), textSpan(api.FormatDuration(now.Sub(time.Unix(p.Until, 0)))+" ago"))
	}
	return t
}

func eventLines(s *Snapshot) []Line {
	out := []Line{{}, {{"EVENTS", Header}}}
	for _, e := range slices.Backward(s.Events) {
		mark, style := severityMark(e.Severity)
		out = append(out, Line{{e.Time.Local().Format(time.TimeOnly) + "  ", Dim}, {mark + "  ", style}, sanitizedSpan(e.Text)})
	}
	return out
}

func deadLabel(seen, now time.Time) string {
	if seen.IsZero() {
		return "✕ dead"
	}
	return "✕ dead " + api.FormatDuration(now.Sub(seen))
}

func valueSpan[T any](v T) Span { return Span{fmt.Sprint(v), Normal} }

func textSpan(s string) Span { return Span{s, Normal} }

// cpuSpan shows CPU usage in percent, colored by how high it is.
func cpuSpan(percent float64) Span {
	return Span{formatPercent(percent), thresholdStyle(percent, 85, 95)}
}

// diskSpaceSpan shows how full a file system is in percent, colored by how full it is.
func diskSpaceSpan(percent float64) Span {
	return Span{formatPercent(percent), thresholdStyle(percent, 90, 98)}
}

// formatNumber formats v with about three significant digits, or as a dash if it is NaN.
func formatNumber(v float64) string {
	switch {
	case math.IsNaN(v):
		return "–"
	case v >= 100 || v == 0:
		return fmt.Sprintf("%.0f", v)
	case v >= 10:
		return strings.TrimSuffix(fmt.Sprintf("%.1f", v), ".0")
	}
	return fmt.Sprintf("%.2f", v)
}

func formatRate(v float64) string {
	switch {
	case v >= 1e6:
		return formatNumber(v/1e6) + "M"
	case v >= 1e4:
		return formatNumber(v/1e3) + "k"
	}
	return formatNumber(v)
}

// gapsAsDashes formats numbers and shows a dash for each number that was not measured.
func gapsAsDashes(format string, numbers ...any) string {
	return strings.ReplaceAll(fmt.Sprintf(format, numbers...), "NaN", "–")
}

func formatPercent(v float64) string {
	if math.IsNaN(v) {
		return "–"
	}
	return formatNumber(v) + "%"
}

func formatMillis(v float64) string {
	switch {
	case math.IsNaN(v):
		return "–"
	case v >= 1000:
		return formatNumber(v/1000) + "s"
	}
	return formatNumber(v) + "ms"
}

func formatBytes(v float64) string {
	if math.IsNaN(v) {
		return "–"
	}
	return api.FormatBytes(v)
}
