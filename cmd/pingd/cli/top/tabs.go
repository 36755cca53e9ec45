package top

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"pingd/monitor/api"
	"pingd/monitor/cluster"
	"pingd/monitor/termtext"
)

// layout is what the lines of a tab depend on besides the state.
type layout struct {
	screen int    // its width
	sorted string // the column that sorts
	open   bool   // with the details of each row
	now    time.Time
}

// tab is one of the views that the key Tab changes between.
type tab struct {
	name  string
	lines func(*Snapshot, layout) []Line
	// more requests what only this tab shows. Nil: nothing.
	more func(context.Context, *Client, *Snapshot) error
	// brief cuts long lines until Enter opens them.
	brief bool
}

// lists are what only one tab shows.
type lists struct {
	of       string // the name of the tab that they were requested for
	refused  string
	requests []api.Request
	slow     []api.SlowCommand
	events   []cluster.Event
	troubles []cluster.Event // of the logs
}

var tabs = [...]tab{
	{name: "overview", lines: overview},
	{name: "servers", lines: func(s *Snapshot, l layout) []Line { return l.tables(servers(s, l.now)) }},
	{name: "requests", lines: failedRequests, more: func(ctx context.Context, c *Client, s *Snapshot) error {
		return c.get(ctx, "requests", "", &s.lists.requests)
	}},
	{
		name: "stores", lines: func(s *Snapshot, l layout) []Line { return append(l.tables(stores(s, l.now)), slowCommands(s, l)...) },
		more: func(ctx context.Context, c *Client, s *Snapshot) error {
			return c.get(ctx, "slow", "", &s.lists.slow)
		},
	},
	{name: "hosts", lines: func(s *Snapshot, l layout) []Line {
		all := processes(s)
		all.most = 0
		return l.tables(nodes(s, l.now), hosts(s), spaces(s), all)
	}},
	{name: "alerts", lines: func(s *Snapshot, l layout) []Line {
		raised := alerts(s, l.now, true)
		if len(raised) == 0 {
			raised = []Line{{{"nothing is wrong", Dim}}}
		}
		past := pastAlerts(s, l.now)
		past.most = 0
		return append(raised, l.tables(past)...)
	}},
	{name: "events", lines: allEvents, brief: true, more: func(ctx context.Context, c *Client, s *Snapshot) error {
		return errors.Join(c.get(ctx, "events", "limit=500", &s.lists.events), c.get(ctx, "troubles", "", &s.lists.troubles))
	}},
}

// ask requests what tab number at shows, besides the state. Why that fails is shown in the tab.
func (c *Client) ask(ctx context.Context, s *Snapshot, at int) {
	s.lists = lists{of: tabs[at].name}
	more := tabs[at].more
	if more == nil {
		return
	}
	err := more(ctx, c, s)
	if refusal, ok := errors.AsType[*refusal](err); ok {
		s.lists.refused = refusal.text
	} else if err != nil {
		s.lists.refused = err.Error()
	}
}

// bar lists the tabs, with the open one in brackets.
func bar(open int) Line {
	line := Line{{" ", Normal}}
	for i := range tabs {
		if i == open {
			line = append(line, Span{"[" + tabs[i].name + "]", Bold})
		} else {
			line = append(line, Span{" " + tabs[i].name + " ", Dim})
		}
	}
	return line
}

// tables returns tables with an empty line between them.
func (l layout) tables(all ...*table) []Line {
	var out []Line
	for _, t := range all {
		t.sort(l.sorted)
		if lines := t.lines(l.screen); lines != nil {
			if out != nil {
				out = append(out, Line{})
			}
			out = append(out, lines...)
		}
	}
	return out
}

// missing says why a list is empty.
func (s *Snapshot) missing(tab, none string) []Line {
	switch {
	case s.lists.of != tab:
		return []Line{{{"…", Dim}}}
	case s.lists.refused != "":
		return []Line{{{termtext.Sanitize(s.lists.refused), Warn}}}
	}
	return []Line{{{none, Dim}}}
}

func at(t, now time.Time) string {
	if now.Sub(t) < 18*time.Hour {
		return t.Local().Format(time.TimeOnly)
	}
	return t.Local().Format("2 Jan 15:04")
}

func failedRequests(s *Snapshot, l layout) []Line {
	list := s.lists.requests
	if len(list) == 0 {
		return s.missing("requests", "no request went wrong lately")
	}
	t := &table{head: []string{"TIME ", "STATUS", "TOOK", "SERVER ", "WHY ", "REQUEST "}}
	for i := range list {
		q := &list[i]
		style := Warn
		if q.Status >= 500 || q.Status == 0 {
			style = Bad
		}
		t.add(Span{at(q.Time, l.now), Dim}, Span{fmt.Sprint(q.Status), style}, text(millis(q.MS)), name(q.Server), name(q.Why), Span{termtext.Sanitize(q.Method + " " + q.Path), Normal})
	}
	rows := t.lines(l.screen)
	if !l.open {
		return append(rows, Line{}, Line{{"Enter shows what happened to each", Dim}})
	}
	out := rows[:1:1]
	for i := range list {
		out = append(out, rows[i+1], Line{{"    pingd explain " + termtext.Sanitize(list[i].ID), Dim}})
		for _, step := range list[i].Steps {
			out = append(out, Line{{"    " + termtext.Sanitize(step), Normal}})
		}
	}
	return out
}

func slowCommands(s *Snapshot, l layout) []Line {
	t := &table{head: []string{"SLOW COMMAND ", "TOOK", "STORE ", "TIME "}}
	for i := range s.lists.slow {
		if c := &s.lists.slow[i]; !c.Own {
			t.add(name(c.Command), text(millis(c.MS)), name(c.Store), Span{at(c.Time, l.now), Dim})
		}
	}
	if len(t.rows) == 0 {
		return append([]Line{{}}, s.missing("stores", "no slow commands of applications lately")...)
	}
	return append([]Line{{}}, t.lines(l.screen)...)
}

// spaces returns the file systems of the host.
func spaces(s *Snapshot) *table {
	t := &table{head: []string{"FILE SYSTEM ", "USED", "FREE", "SIZE", "DEVICE "}}
	for i := range s.Details.Spaces {
		f := &s.Details.Spaces[i]
		used := 100 * f.Used()
		t.add(name(f.Mount), Span{percent(used), level(used, 90, 98)}, text(size(float64(f.Avail))), text(size(float64(f.Size))), Span{termtext.Sanitize(f.Device), Dim})
	}
	return t
}

// allEvents returns the events, with the warnings and errors of all logs, the newest first.
func allEvents(s *Snapshot, l layout) []Line {
	list := append(slices.Clone(s.lists.events), s.lists.troubles...)
	if len(list) == 0 {
		return s.missing("events", "no events yet")
	}
	slices.SortStableFunc(list, func(a, b cluster.Event) int { return b.Time.Compare(a.Time) })
	out := make([]Line, 0, len(list)+1)
	for i := range list {
		e := &list[i]
		mark, style := sign(e.Severity)
		stamp := at(e.Time, l.now)
		out = append(out, Line{{stamp + strings.Repeat(" ", max(1, 9-len(stamp))), Dim}, {mark + " ", style}, name(e.Text)})
	}
	if s.lists.refused != "" {
		out = append(out, Line{{"without the logs: " + termtext.Sanitize(s.lists.refused), Dim}})
	}
	return out
}
