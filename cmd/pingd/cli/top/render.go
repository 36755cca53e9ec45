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

// Lines returns a snapshot as text for a screen of the given width: first the health, the leader
// and the latest event, then the numbers, then the tables, sorted by a column if there is one of that name.
// It is a pure function.
func Lines(s *Snapshot, screen int, sorted string, now time.Time) []Line {
	return append(verdict(s, now), overview(s, layout{screen: screen, sorted: sorted, now: now})...)
}

// overview returns all but the verdict.
func overview(s *Snapshot, l layout) []Line {
	var out []Line
	now := l.now
	if e := newest(s.Events); e != nil {
		mark, style := sign(e.Severity)
		out = append(out, Line{{"  just happened  ", Dim}, {mark + " ", style}, {termtext.Sanitize(e.Text), Normal}, {"  " + api.Ago(now.Sub(e.Time)) + " ago", Dim}})
	}
	out = append(out, alerts(s, now, false)...)
	out = append(append(out, Line{}), numbers(s, l.screen)...)
	out = append(append(out, Line{}), l.tables(nodes(s, now), stores(s, now), servers(s, now), hosts(s), processes(s), pastAlerts(s, now))...)
	out = append(out, events(s)...)
	for _, w := range s.Details.Warnings {
		out = append(out, Line{{"! ", Warn}, name(w)})
	}
	return out
}

var wordStyles = map[cluster.Word]Style{cluster.OK: Good, cluster.Degraded: Warn, cluster.Down: Bad}

// verdict returns two lines: what visitors feel and who leads, then the cause.
func verdict(s *Snapshot, now time.Time) []Line {
	style, ok := wordStyles[s.Verdict.Word]
	if !ok {
		style = Info
	}
	first := Line{{s.Verdict.Sign() + " " + api.Headline(&s.Verdict, now), style}}
	switch {
	case s.Cluster.Leader != "":
		first = append(first, Span{"  ★ " + termtext.Sanitize(s.Cluster.Leader) + " leads", Normal})
	case len(s.Cluster.Stores) > 0:
		first = append(first, Span{"  no leader", Bad})
	}
	if s.Cluster.Error != "" {
		first = append(first, Span{"  out of date: " + termtext.Sanitize(s.Cluster.Error), Warn})
	}
	return []Line{first, {{"  " + termtext.Sanitize(s.Verdict.Why), Normal}}}
}

// lost returns what takes the place of the verdict when the monitor does not answer: since when,
// and which others to ask.
func lost(s *Snapshot, since time.Time) []Line {
	others := Line{{"  " + termtext.Sanitize(s.Details.Name) + " does not answer", Normal}}
	const most = 3
	for _, n := range s.Cluster.Monitors() {
		if n.Name != s.Details.Name && len(others) <= most {
			others = append(others, Span{". Look from there: pingd top --admin-addr=" + termtext.Sanitize(n.Admin), Normal})
		}
	}
	return []Line{{{"… No data since " + since.Format(time.TimeOnly), Warn}}, others}
}

// newest returns the newest event that is neither informational nor an alert, or else the newest
// one.
func newest(events []cluster.Event) *cluster.Event {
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

func sign(s cluster.Severity) (mark string, style Style) {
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

// alerts returns the causes of alerts, each with the next step: the first ones without those that are
// quiet, or all, with what still works.
func alerts(s *Snapshot, now time.Time, all bool) []Line {
	const most = 4
	var out []Line
	more := 0
	for i := range s.Alerts.Problems {
		p := &s.Alerts.Problems[i]
		if p.Quiet && !all {
			continue
		}
		if i >= most && !all {
			more++
			continue
		}
		word := Span{"! ", Warn}
		switch {
		case p.Quiet:
			word = Span{"· ", Dim}
		case p.Silenced:
			word = Span{"◌ silenced: ", Dim}
		case p.Severity == alert.Crit:
			word = Span{"✕ ", Bad}
		}
		out = append(out, Line{{"  ", Normal}, word, {termtext.Sanitize(p.Title), Normal}, {strings.TrimRight("  "+termtext.Sanitize(p.Node), " ") + "  for " + api.Ago(now.Sub(time.Unix(p.Since, 0))), Dim}})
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

// numbers returns the most important numbers, with charts of the last two minutes.
func numbers(s *Snapshot, screen int) []Line {
	v := s.value
	cells := []struct {
		title, text, series string
		top                 float64
		style               Style
	}{
		{"requests", rate(v("requests.rate")) + "/s", "requests.rate", 0, Info},
		{"errors", percent(v("requests.error_share")), "requests.error_share", 5, level(v("requests.error_share"), 0.1, 1)},
		{"p99", millis(v("latency.p99")) + "  p50 " + millis(v("latency.p50")), "latency.p99", 0, Info},
		{"commits", rate(v("raft.commits")) + "/s  sync " + millis(v("raft.fsync.p99")), "raft.commits", 0, Good},
		{"cpu", percent(v("cpu.busy")) + "  waits " + percent(v("psi.cpu")), "cpu.busy", 100, level(v("cpu.busy"), 85, 95)},
		{"memory", size(v("mem.used")) + " of " + size(v("mem.total")), "mem.used", v("mem.total"), Info},
	}
	wide := 46
	if screen < 2*wide {
		wide = 40 // two fit on 80 columns
	}
	perLine := max(screen/wide, 1)
	var out []Line
	for _, c := range cells {
		if math.IsNaN(v(c.series)) {
			continue
		}
		if len(out) == 0 || len(out[len(out)-1]) >= 3*perLine {
			out = append(out, Line{})
		}
		last := &out[len(out)-1]
		text := fmt.Sprintf("%-22s", c.text)
		*last = append(*last, Span{fmt.Sprintf("%9s ", c.title), Dim}, Span{text, Bold}, Span{chart(s.Past.of(c.series), wide-10-max(22, len(text))-2, c.top) + "  ", c.style})
	}
	return out
}

func level(v, warn, bad float64) Style {
	switch {
	case v > bad:
		return Bad
	case v > warn:
		return Warn
	}
	return Good
}

// nodes returns a row for each node, with all its roles, so that a cluster fits on a small screen. A
// single one needs none.
func nodes(s *Snapshot, now time.Time) *table {
	t := &table{head: []string{"NODE ", "STATE ", "STORE ", "SERVER", "PROXY", "CPU", "MEMORY", "DISK"}}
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
			state = Span{"✕ " + api.Ago(now.Sub(n.LastSeen)), Bad}
		}
		store := text("–")
		for j := range s.Cluster.Stores {
			if st := &s.Cluster.Stores[j]; st.Name == n.Name && st.Alive {
				if store = text(termtext.Sanitize(st.State)); st.Name == s.Cluster.Leader {
					store = Span{"★ leader", Good}
				}
			}
		}
		row := []Span{name(n.Name), state, store, text(rateOf(s, "backend."+n.Name+".requests")), text(rateOf(s, "proxy."+n.Name+".requests"))}
		for j := range s.Cluster.Hosts {
			if h := &s.Cluster.Hosts[j]; h.Name == n.Name && h.Alive && n.Alive {
				memory := 100 * float64(h.Memory) / max(float64(h.MemoryMax), 1)
				row = append(row, Span{percent(100 * h.CPU), level(100*h.CPU, 85, 95)}, text(percent(memory)), Span{percent(100 * h.Space), level(100*h.Space, 90, 98)})
			}
		}
		t.add(row...)
	}
	return t
}

func rateOf(s *Snapshot, series string) string {
	v := s.value(series)
	if math.IsNaN(v) {
		return "–"
	}
	return rate(v) + "/s"
}

func stores(s *Snapshot, now time.Time) *table {
	t := &table{head: []string{"STORE ", "STATE ", "TERM", "COMMIT", "APPLIED", "LAG", "CONTACT", "SYNC P99", "CMD/S", "KEYS", "DATA"}}
	for i := range s.Cluster.Stores {
		n := &s.Cluster.Stores[i]
		state := Span{"● " + termtext.Sanitize(n.State), Info}
		switch {
		case !n.Alive:
			state = Span{dead(n.LastSeen, now), Bad}
		case n.Name == s.Cluster.Leader:
			state = Span{"★ leader", Good}
		case !n.Voter:
			state = Span{"○ " + termtext.Sanitize(n.State), Warn}
		}
		t.add(name(n.Name), state, plain(n.Term), plain(n.Commit), plain(n.Applied), Span{fmt.Sprint(n.Lag), level(float64(n.Lag), 1000, 10000)},
			text(millis(n.LastContactMS)), text(millis(s.value("store."+n.Name+".p99"))), text(rate(s.value("store."+n.Name+".commands"))),
			plain(n.Keys), text(size(float64(n.Bytes))))
	}
	return t
}

// servers returns a row for each server, with the sums of all proxies and the state of one that
// does not see it up, if there is any.
func servers(s *Snapshot, now time.Time) *table {
	t := &table{head: []string{"SERVER ", "ADDRESS ", "STATE ", "CHECK ", "WEIGHT", "REQ/S", "CONNS", "QUEUE", "ERRORS", "RETRIES", "P50", "P99", "SINCE"}}
	var order []string
	sum := map[string]*cluster.Backend{}
	for i := range s.Cluster.Proxies {
		if !s.Cluster.Proxies[i].Alive {
			continue
		}
		for _, b := range s.Cluster.Proxies[i].Backends {
			o := sum[b.Name]
			if o == nil {
				sum[b.Name], order = &b, append(order, b.Name)
				continue
			}
			if b.State != "UP" {
				o.State, o.Check, o.LastChange = b.State, b.Check, b.LastChange
			}
			o.Current, o.Queue, o.ConnErrors, o.RespErrors, o.Retries = o.Current+b.Current, o.Queue+b.Queue, o.ConnErrors+b.ConnErrors, o.RespErrors+b.RespErrors, o.Retries+b.Retries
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
		t.add(name(b.Name), Span{termtext.Sanitize(b.Addr), Dim}, state, Span{termtext.Sanitize(cluster.CheckText(b.Check)), Dim}, plain(b.Weight), text(rate(s.value(series+"requests"))), plain(b.Current), plain(b.Queue),
			Span{fmt.Sprint(b.ConnErrors + b.RespErrors), level(float64(b.ConnErrors+b.RespErrors), 0, math.Inf(1))}, plain(b.Retries),
			text(millis(s.value(series+"p50"))), text(millis(s.value(series+"p99"))), text(api.Ago(now.Sub(b.LastChange))))
	}
	return t
}

func hosts(s *Snapshot) *table {
	t := &table{head: []string{"HOST ", "CPU", "IOWAIT", "STEAL", "LOAD", "MEMORY", "PSI C/M/I", "DISK", "SPACE", "IN", "OUT"}}
	v := s.value
	add := func(host string, cpu, iowait, steal, load, mem, pc, pm, pi, disk, space, rx, tx float64) {
		t.add(name(host), Span{percent(cpu), level(cpu, 85, 95)}, text(percent(iowait)), text(percent(steal)), text(gapsAsDashes("%.2f", load)), text(size(mem)),
			text(gapsAsDashes("%.0f/%.0f/%.0f", pc, pm, pi)), text(percent(disk)), Span{percent(space), level(space, 90, 98)}, text(size(rx)+"/s"), text(size(tx)+"/s"))
	}
	space := 0.0
	for i := range s.Details.Spaces {
		space = max(space, 100*s.Details.Spaces[i].Used())
	}
	add(s.Details.Name, v("cpu.busy"), v("cpu.iowait"), v("cpu.steal"), v("load.1"), v("mem.used"), v("psi.cpu"), v("psi.memory"), v("psi.io"), v("disk.util"), space, v("net.rx"), v("net.tx"))
	for _, h := range s.Cluster.Hosts {
		switch {
		case h.Name == s.Details.Name:
		case !h.Alive:
			t.add(name(h.Name), Span{"✕ dead", Bad})
		default:
			h := h.WithGaps()
			add(h.Name, 100*h.CPU, 100*h.Iowait, 100*h.Steal, h.Load1, float64(h.Memory), 100*h.PSICPU, 100*h.PSIMemory, 100*h.PSIIO, 100*h.DiskUtil, 100*h.Space, h.Rx, h.Tx)
		}
	}
	return t
}

func processes(s *Snapshot) *table {
	t := &table{head: []string{"PROCESS ", "PID", "CPU", "MEMORY", "READ", "WRITE", "THREADS", "COMMAND "}, most: 12}
	list := slices.SortedFunc(slices.Values(s.Details.Processes), func(a, b host.Process) int {
		return cmp.Or(cmp.Compare(b.CPU, a.CPU), cmp.Compare(b.RSS, a.RSS))
	})
	for _, p := range list {
		style := Normal
		if p.Own {
			style = Good
		}
		read, write, threads := text(size(p.Read)+"/s"), text(size(p.Write)+"/s"), plain(p.Threads)
		if p.Partial {
			read, write, threads = text("–"), text("–"), text("–")
		}
		t.add(Span{termtext.Sanitize(p.Name), style}, plain(p.PID), text(percent(100*p.CPU)), text(size(float64(p.RSS))), read, write,
			threads, Span{termtext.Sanitize(p.Command), Dim})
	}
	return t
}

// pastAlerts returns the latest problems that are over.
func pastAlerts(s *Snapshot, now time.Time) *table {
	t := &table{head: []string{"PAST ALERT ", "NODE ", "LASTED", "ENDED"}, most: 5}
	for i := range s.Alerts.Past {
		p := &s.Alerts.Past[i]
		t.add(name(p.Title), name(p.Node), text(api.Ago(p.Lasted())), text(api.Ago(now.Sub(time.Unix(p.Until, 0)))+" ago"))
	}
	return t
}

func events(s *Snapshot) []Line {
	out := []Line{{}, {{"EVENTS", Head}}}
	for _, e := range slices.Backward(s.Events) {
		mark, style := sign(e.Severity)
		out = append(out, Line{{e.Time.Local().Format(time.TimeOnly) + "  ", Dim}, {mark + "  ", style}, name(e.Text)})
	}
	return out
}

func dead(seen, now time.Time) string {
	if seen.IsZero() {
		return "✕ dead"
	}
	return "✕ dead " + api.Ago(now.Sub(seen))
}

func plain[T any](v T) Span { return Span{fmt.Sprint(v), Normal} }

func text(s string) Span { return Span{s, Normal} }

// short returns v with three digits, and a dash for NaN.
func short(v float64) string {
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

func rate(v float64) string {
	switch {
	case v >= 1e6:
		return short(v/1e6) + "M"
	case v >= 1e4:
		return short(v/1e3) + "k"
	}
	return short(v)
}

// gapsAsDashes formats numbers and shows a dash for each number that was not measured.
func gapsAsDashes(format string, numbers ...any) string {
	return strings.ReplaceAll(fmt.Sprintf(format, numbers...), "NaN", "–")
}

func percent(v float64) string {
	if math.IsNaN(v) {
		return "–"
	}
	return short(v) + "%"
}

func millis(v float64) string {
	switch {
	case math.IsNaN(v):
		return "–"
	case v >= 1000:
		return short(v/1000) + "s"
	}
	return short(v) + "ms"
}

func size(v float64) string {
	if math.IsNaN(v) {
		return "–"
	}
	return api.Size(v)
}
