package api

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"pingd/monitor/alert"
	"pingd/monitor/cluster"
	"pingd/monitor/host"
	"pingd/monitor/termtext"
)

// wantsText reports whether the client prefers plain text: it asks for it, or is a command
// line tool that accepts anything.
func wantsText(r *http.Request) bool {
	accept, agent := r.Header.Get("Accept"), r.Header.Get("User-Agent")
	if strings.HasPrefix(accept, "text/plain") || r.URL.Query().Get("format") == "text" {
		return true
	}
	for _, tool := range [...]string{"curl/", "Wget/", "HTTPie/"} {
		if strings.HasPrefix(agent, tool) {
			return !strings.Contains(accept, "text/html")
		}
	}
	return false
}

func (s *Server) serveText(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.Header().Set("Cache-Control", "no-store")
	s.WriteText(w, time.Now())
}

// WriteText writes the whole state as text for a terminal.
func (s *Server) WriteText(w io.Writer, now time.Time) {
	out := tabwriter.NewWriter(w, 0 /* minwidth */, 8 /* tabwidth */, 2 /* padding */, ' ', 0 /* flags */)
	defer out.Flush() //nolint:errcheck // fails if the client is gone
	st := s.state
	v := st.Verdict(now)
	what := "host"
	if st.HasCluster {
		what = "cluster"
	}
	fmt.Fprintf(out, "pingd %s  %s %s: %s\n  %s\n", st.Version, what, v.Word, Headline(&v, now), termtext.Sanitize(v.Why))
	writeProblems(out, st.Problems(now), now)
	if st.HasCluster {
		writeCluster(out, st.Cluster(), now)
	}
	s.writeHosts(out)
	events := st.Events.Newest(10)
	slices.SortStableFunc(events, func(a, b cluster.Event) int { return a.Time.Compare(b.Time) })
	if len(events) > 0 {
		fmt.Fprintf(out, "\nEVENTS (UTC)\n")
	}
	for _, e := range events {
		fmt.Fprintf(out, "  %s\t%s\t%s\n", e.Time.UTC().Format(time.TimeOnly), severityMark(e.Severity), termtext.Sanitize(e.Text))
	}
}

// Headline returns the verdict's headline and duration in the form that all terminal output uses.
func Headline(v *cluster.Verdict, now time.Time) string {
	text := termtext.Sanitize(v.Title())
	if v.Word != cluster.OK && !v.Since.IsZero() {
		text += ", for " + FormatDuration(now.Sub(v.Since))
	}
	return text
}

func severityMark(s cluster.Severity) string {
	switch s {
	case cluster.Bad:
		return "✕"
	case cluster.Warn:
		return "!"
	case cluster.Good:
		return "✓"
	}
	return "·"
}

// writeProblems lists the causes of all alerts, each with the next step.
func writeProblems(out io.Writer, all []cluster.Problem, now time.Time) {
	if len(all) == 0 {
		return
	}
	fmt.Fprintf(out, "\nALERT\tSINCE\tNODE\t\n")
	for i := range all {
		p := &all[i]
		fmt.Fprintf(out, "%s\t%s\t%s\t%s\n", SeverityLabel(p), FormatDuration(now.Sub(time.Unix(p.Since, 0))), termtext.Sanitize(p.Node), termtext.Sanitize(p.Title))
		if p.Do != "" && !p.Quiet && !p.Silenced {
			fmt.Fprintf(out, "\t\t\tdo: %s\n", termtext.Sanitize(p.Do))
		}
	}
}

// SeverityLabel returns the severity of a problem as a word.
func SeverityLabel(p *cluster.Problem) string {
	switch {
	case p.Silenced:
		return "silenced"
	case p.Quiet:
		return "note"
	case p.Severity == alert.Crit:
		return "CRITICAL"
	}
	return "warning"
}

func writeCluster(out io.Writer, c cluster.State, now time.Time) {
	if c.Error != "" {
		fmt.Fprintf(out, "  ! stale data: %s\n", termtext.Sanitize(c.Error))
	}
	fmt.Fprintf(out, "\nSTORE\tSTATE\tTERM\tCOMMIT\tAPPLIED\tLAG\tCONTACT\n")
	for i := range c.Stores {
		n := &c.Stores[i]
		state := n.State
		switch {
		case !n.Alive:
			state = deadSince(n.LastSeen, now)
		case n.Name == c.Leader:
			state = "★ leader"
		}
		fmt.Fprintf(out, "%s\t%s\t%d\t%d\t%d\t%d\t%.0f ms\n", termtext.Sanitize(n.Name), termtext.Sanitize(state), n.Term, n.Commit, n.Applied, n.Lag, n.LastContactMS)
	}
	if etcd := cluster.TotalEtcd(c.Stores); etcd != nil {
		fmt.Fprintf(out, "\netcd: %s\n", etcd.Summary())
	}
	if len(c.Counters) > 0 {
		fmt.Fprintf(out, "\nCOUNTER\tSTATE\tVISITS\tADDRESS\n")
	}
	for i := range c.Counters {
		n := &c.Counters[i]
		state := "up"
		if !n.Alive {
			state = deadSince(n.LastSeen, now)
		}
		fmt.Fprintf(out, "%s\t%s\t%d\t%s\n", termtext.Sanitize(n.Name), state, n.Visits, termtext.Sanitize(n.Addr))
	}
	for i := range c.Proxies {
		writeProxy(out, &c.Proxies[i], now)
	}
}

func writeProxy(out io.Writer, p *cluster.Proxy, now time.Time) {
	state := "up"
	if !p.Alive {
		state = deadSince(p.LastSeen, now)
	}
	fmt.Fprintf(out, "\nPROXY %s\t%s\t%d requests\t%d errors\t%d connections\n", termtext.Sanitize(p.Name), state, p.Requests, p.Errors, p.Connections)
	for j := range p.Backends {
		b := &p.Backends[j]
		fmt.Fprintf(out, "  %s\t%s\t%s\t%d requests\t%s\n", termtext.Sanitize(b.Name), termtext.Sanitize(b.State), termtext.Sanitize(b.Addr), b.Requests, termtext.Sanitize(b.Check))
	}
}

func deadSince(seen, now time.Time) string {
	if seen.IsZero() {
		return "DEAD"
	}
	return "DEAD " + FormatDuration(now.Sub(seen))
}

// gapsAsDashes replaces the formatted values that were not measured.
var gapsAsDashes = strings.NewReplacer("NaN %", "–", "NaN PiB", "–", "NaN", "–")

func (s *Server) writeHosts(out io.Writer) {
	d := s.state.Details()
	fmt.Fprintf(out, "\nHOST\tCPU\tIOWAIT\tSTEAL\tLOAD\tMEMORY\tPSI c/m/i\tDISK\tNET in/out\n")
	line := func(h *cluster.Host) {
		if !h.Alive {
			fmt.Fprintf(out, "%s\tdead\n", termtext.Sanitize(h.Name))
			return
		}
		m := h.WithGaps()
		numbers := fmt.Sprintf("%.0f %%\t%.0f %%\t%.0f %%\t%.2f\t%s of %s\t%.0f/%.0f/%.0f %%\t%.0f %%\t%s/%s /s",
			100*m.CPU, 100*m.Iowait, 100*m.Steal, m.Load1, FormatBytes(float64(m.Memory)), FormatBytes(float64(m.MemoryMax)),
			100*m.PSICPU, 100*m.PSIMemory, 100*m.PSIIO, 100*m.DiskUtil, FormatBytes(m.Rx), FormatBytes(m.Tx))
		fmt.Fprintf(out, "%s\t%s\n", termtext.Sanitize(h.Name), gapsAsDashes.Replace(numbers))
	}
	own := s.state.Host()
	line(&own)
	others := s.state.Cluster().Hosts
	for i := range others {
		if others[i].Name != own.Name {
			line(&others[i])
		}
	}
	writeSpaces(out, d.Spaces)
	for _, warning := range d.Warnings {
		fmt.Fprintf(out, "  ! %s\n", termtext.Sanitize(warning))
	}
}

func writeSpaces(out io.Writer, spaces []host.Space) {
	for i := range spaces {
		s := &spaces[i]
		fmt.Fprintf(out, "  %s\t%.0f %% of %s used\n", termtext.Sanitize(s.Mount), 100*s.Used(), FormatBytes(float64(s.Size)))
	}
}

// FormatBytes formats bytes with a binary unit and three digits.
func FormatBytes(v float64) string {
	for _, unit := range [...]string{"B", "KiB", "MiB", "GiB", "TiB"} {
		if v < 999.5 {
			return fmt.Sprintf("%.3g %s", v, unit)
		}
		if v < 1024 { // %.3g would print 1e+03
			return fmt.Sprintf("%.0f %s", v, unit)
		}
		v /= 1024
	}
	return fmt.Sprintf("%.3g PiB", v)
}

// FormatDuration formats a duration in its largest unit, or the two largest.
func FormatDuration(d time.Duration) string {
	d = max(d, 0)
	switch {
	case d < time.Minute:
		return fmt.Sprintf("%d s", d/time.Second)
	case d < time.Hour:
		return fmt.Sprintf("%d m", d/time.Minute)
	case d < 48*time.Hour:
		return fmt.Sprintf("%d h %d m", d/time.Hour, d%time.Hour/time.Minute)
	}
	return fmt.Sprintf("%d d", d/(24*time.Hour))
}
