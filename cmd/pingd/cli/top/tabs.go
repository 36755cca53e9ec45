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

// layout holds what rendering depends on besides the snapshot.
type layout struct {
	width      int    // of the screen, in cells
	sortColumn string // the column to sort by
	expanded   bool   // show the details of each row
	now        time.Time
}

// tab is one of the views that the Tab key cycles through.
type tab struct {
	name  string
	lines func(*Snapshot, layout) []Line
	// fetchExtra, if set, fetches the data that only this tab shows.
	fetchExtra func(context.Context, *Client, *Snapshot) error
	// truncates cuts off long lines instead of wrapping them, until Enter is pressed.
	truncates bool
}

// tabData holds the data that is fetched only while a particular tab is open.
type tabData struct {
	tab      string // the name of the tab that it was fetched for
	failure  string // why the fetch failed
	requests []api.Request
	slow     []api.SlowCommand
	events   []cluster.Event
	troubles []cluster.Event // warnings and errors from the logs
}

var tabs = [...]tab{
	{name: "overview", lines: overview},
	{name: "backends", lines: func(s *Snapshot, l layout) []Line { return l.tables(backendTable(s, l.now)) }},
	{name: "requests", lines: failedRequests, fetchExtra: func(ctx context.Context, c *Client, s *Snapshot) error {
		return c.get(ctx, "requests", "", &s.tabData.requests)
	}},
	{
		name: "stores", lines: func(s *Snapshot, l layout) []Line {
			return append(l.tables(storeTable(s, l.now), etcdTable(s)), slowCommands(s, l)...)
		},
		fetchExtra: func(ctx context.Context, c *Client, s *Snapshot) error {
			return c.get(ctx, "slow", "", &s.tabData.slow)
		},
	},
	{name: "hosts", lines: func(s *Snapshot, l layout) []Line {
		all := processTable(s)
		all.maxRows = 0 // no limit
		return l.tables(nodeTable(s, l.now), hostTable(s), fileSystemTable(s), all)
	}},
	{name: "alerts", lines: func(s *Snapshot, l layout) []Line {
		raised := alertLines(s, l.now, true /* all */)
		if len(raised) == 0 {
			raised = []Line{{{"nothing is wrong", Dim}}}
		}
		past := pastAlertTable(s, l.now)
		past.maxRows = 0 // no limit
		return append(raised, l.tables(past)...)
	}},
	{name: "events", lines: allEvents, truncates: true, fetchExtra: func(ctx context.Context, c *Client, s *Snapshot) error {
		return errors.Join(c.get(ctx, "events", "limit=500", &s.tabData.events), c.get(ctx, "troubles", "", &s.tabData.troubles))
	}},
}

// fetchTabData adds the data of the tab with the given index to s. An error is recorded in s and
// shown in the tab.
func (c *Client) fetchTabData(ctx context.Context, s *Snapshot, index int) {
	s.tabData = tabData{tab: tabs[index].name}
	fetchExtra := tabs[index].fetchExtra
	if fetchExtra == nil {
		return
	}
	err := fetchExtra(ctx, c, s)
	if status, ok := errors.AsType[*statusError](err); ok {
		s.tabData.failure = status.text
	} else if err != nil {
		s.tabData.failure = err.Error()
	}
}

// tabBar lists the tabs, with the open tab in brackets.
func tabBar(open int) Line {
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

// tables renders tables with an empty line between them.
func (l layout) tables(all ...*table) []Line {
	var out []Line
	for _, t := range all {
		t.sort(l.sortColumn)
		if lines := t.lines(l.width); lines != nil {
			if out != nil {
				out = append(out, Line{})
			}
			out = append(out, lines...)
		}
	}
	return out
}

// emptyListLines explains why the list in a tab is empty: its data is still loading, or could not
// be fetched, or there really is none, in which case it shows noneText.
func (s *Snapshot) emptyListLines(tab, noneText string) []Line {
	switch {
	case s.tabData.tab != tab:
		return []Line{{{"…", Dim}}}
	case s.tabData.failure != "":
		return []Line{{{termtext.Sanitize(s.tabData.failure), Warn}}}
	}
	return []Line{{{noneText, Dim}}}
}

// formatTime returns the time of day for a recent time, and adds the date for an older one.
func formatTime(t, now time.Time) string {
	if now.Sub(t) < 18*time.Hour {
		return t.Local().Format(time.TimeOnly)
	}
	return t.Local().Format("2 Jan 15:04")
}

// failedRequests renders the requests tab: the recent requests that failed or were slow and, if the
// layout is expanded, what happened to each.
func failedRequests(s *Snapshot, l layout) []Line {
	list := s.tabData.requests
	if len(list) == 0 {
		return s.emptyListLines("requests", "no recent request failed or was slow")
	}
	t := &table{header: []string{"TIME ", "STATUS", "TOOK", "BACKEND ", "WHY ", "REQUEST "}}
	for i := range list {
		q := &list[i]
		style := Warn
		if q.Status >= 500 || q.Status == 0 {
			style = Bad
		}
		t.add(Span{formatTime(q.Time, l.now), Dim}, Span{fmt.Sprint(q.Status), style}, textSpan(formatMillis(q.MS)), sanitizedSpan(q.Server), sanitizedSpan(q.Why), Span{termtext.Sanitize(q.Method + " " + q.Path), Normal})
	}
	rows := t.lines(l.width)
	if !l.expanded {
		return append(rows, Line{}, Line{{"Enter shows what happened to each", Dim}})
	}
	out := rows[:1:1] // the header
	for i := range list {
		out = append(out, rows[i+1], Line{{"    pingd explain " + termtext.Sanitize(list[i].ID), Dim}})
		for _, step := range list[i].Steps {
			out = append(out, Line{{"    " + termtext.Sanitize(step), Normal}})
		}
	}
	return out
}

// slowCommands renders the slow log of the stores, without pingd's own commands.
func slowCommands(s *Snapshot, l layout) []Line {
	t := &table{header: []string{"SLOW COMMAND ", "TOOK", "STORE ", "TIME "}}
	for i := range s.tabData.slow {
		if c := &s.tabData.slow[i]; !c.Own {
			t.add(sanitizedSpan(c.Command), textSpan(formatMillis(c.MS)), sanitizedSpan(c.Store), Span{formatTime(c.Time, l.now), Dim})
		}
	}
	if len(t.rows) == 0 {
		return append([]Line{{}}, s.emptyListLines("stores", "no recent slow commands from applications")...)
	}
	return append([]Line{{}}, t.lines(l.width)...)
}

// fileSystemTable lists the file systems of the host.
func fileSystemTable(s *Snapshot) *table {
	t := &table{header: []string{"FILE SYSTEM ", "USED", "FREE", "SIZE", "DEVICE "}}
	for i := range s.Details.Spaces {
		f := &s.Details.Spaces[i]
		used := 100 * f.Used()
		t.add(sanitizedSpan(f.Mount), diskSpaceSpan(used), textSpan(formatBytes(float64(f.Avail))), textSpan(formatBytes(float64(f.Size))), Span{termtext.Sanitize(f.Device), Dim})
	}
	return t
}

// allEvents lists the events together with the warnings and errors of all logs, newest first.
func allEvents(s *Snapshot, l layout) []Line {
	list := append(slices.Clone(s.tabData.events), s.tabData.troubles...)
	if len(list) == 0 {
		return s.emptyListLines("events", "no events yet")
	}
	slices.SortStableFunc(list, func(a, b cluster.Event) int { return b.Time.Compare(a.Time) })
	out := make([]Line, 0, len(list)+1)
	for i := range list {
		e := &list[i]
		mark, style := severityMark(e.Severity)
		stamp := formatTime(e.Time, l.now)
		out = append(out, Line{{stamp + strings.Repeat(" ", max(1, 9-len(stamp))), Dim}, {mark + " ", style}, sanitizedSpan(e.Text)})
	}
	if s.tabData.failure != "" {
		out = append(out, Line{{"without the logs: " + termtext.Sanitize(s.tabData.failure), Dim}})
	}
	return out
}
