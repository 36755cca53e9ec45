package top

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/gdamore/tcell/v2"
)

const (
	pollInterval = time.Second
	fetchTimeout = 3 * time.Second
	// lostAfter is the age at which the last snapshot counts as out of date.
	lostAfter   = 3 * time.Second
	onceWidth   = 160 // the number of columns that Once assumes
	overviewTab = 0   // the index of the tab that is open at first
	fixedLines  = 3   // the verdict, the tab bar and the footer, which do not scroll
)

// Once writes a snapshot as text, for an output that is not a terminal.
func Once(ctx context.Context, c *Client, w io.Writer) error {
	s, err := c.Fetch(ctx)
	if err != nil {
		return err
	}
	for _, l := range Lines(s, onceWidth, "" /* sortColumn */, time.Now()) {
		if _, err := fmt.Fprintln(w, l); err != nil {
			return err
		}
	}
	return nil
}

// view is the state of the interactive screen.
type view struct {
	screen  tcell.Screen
	last    *Snapshot
	err     error     // the error of the last fetch, if it failed
	updated time.Time // when last was fetched
	scroll  int       // lines scrolled down

	tab       int           // the index of the open tab
	expanded  bool          // show the details of each row
	polledTab *atomic.Int32 // the tab whose data poll fetches
	wake      chan struct{} // makes poll fetch at once

	filter    string // only lines that contain it are shown
	typing    bool   // the user is typing the filter
	help      bool
	sortIndex int // 1-based index into sortableColumns; 0 means unsorted
}

// Follow shows the state of c on the screen, updated each second, until ctx ends or the user
// presses q, Escape or Ctrl-C. It restores the terminal at the end. It returns an error if the
// first request fails; after later failures the screen shows the last state, marked as such.
func Follow(ctx context.Context, c *Client, screen tcell.Screen) error {
	first, err := fetch(ctx, c, overviewTab)
	if err != nil {
		return err
	}
	if err := screen.Init(); err != nil {
		return fmt.Errorf("open the terminal: %w\nhint: pingd top --once prints the same as text", err)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results := make(chan fetchResult)
	v := &view{screen: screen, updated: time.Now(), polledTab: new(atomic.Int32), wake: make(chan struct{}, 1)}
	go v.poll(ctx, c, results)
	keys := make(chan tcell.Event)
	quit := make(chan struct{})
	go screen.ChannelEvents(keys, quit)
	defer func() {
		cancel()
		close(quit)
		screen.Fini()
		for range keys { // wait for the ChannelEvents goroutine to exit
		}
		for range results {
		}
	}()
	v.show(first)
	for {
		v.draw()
		select {
		case result, ok := <-results:
			if !ok { // ctx has ended
				return nil
			}
			v.err = result.err
			if result.err == nil {
				v.show(result.snapshot)
			}
		case e, ok := <-keys:
			if !ok || v.handleEvent(e) {
				return nil
			}
		case <-ctx.Done():
			return nil
		}
	}
}

type fetchResult struct {
	snapshot *Snapshot
	err      error
}

func fetch(ctx context.Context, c *Client, tab int) (*Snapshot, error) {
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	s, err := c.Fetch(ctx)
	if err == nil {
		c.fetchTabData(ctx, s, tab)
	}
	return s, err
}

// poll sends a snapshot every second until ctx ends, and then closes results.
func (v *view) poll(ctx context.Context, c *Client, results chan<- fetchResult) {
	defer close(results)
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-v.wake:
		case <-ctx.Done():
			return
		}
		s, err := fetch(ctx, c, int(v.polledTab.Load()))
		select {
		case results <- fetchResult{s, err}:
		case <-ctx.Done():
			return
		}
	}
}

func (v *view) show(s *Snapshot) {
	v.updated, v.last = time.Now(), s
}

// selectTab opens a tab. The index wraps around at both ends.
func (v *view) selectTab(tab int) {
	v.tab = (tab + len(tabs)) % len(tabs)
	v.scroll = 0
	v.expanded = false
	v.polledTab.Store(int32(v.tab)) //nolint:gosec // one of a few
	select {
	case v.wake <- struct{}{}:
	default:
	}
}

// handleEvent handles a key press or a resize, and reports whether to quit.
func (v *view) handleEvent(e tcell.Event) (quit bool) {
	_, height := v.screen.Size()
	switch e := e.(type) {
	case *tcell.EventResize:
		v.screen.Sync()
	case *tcell.EventKey:
		if v.typing {
			v.editFilter(e)
			return false
		}
		if e.Key() == tcell.KeyRune && e.Rune() == '?' {
			v.help = !v.help
		}
		switch e.Key() {
		case tcell.KeyEscape, tcell.KeyCtrlC:
			if v.filter != "" && e.Key() == tcell.KeyEscape {
				v.filter = ""
				return false
			}
			return true
		case tcell.KeyDown:
			v.scroll++
		case tcell.KeyUp:
			v.scroll--
		case tcell.KeyPgDn:
			v.scroll += height - fixedLines
		case tcell.KeyPgUp:
			v.scroll -= height - fixedLines
		case tcell.KeyHome:
			v.scroll = 0
		case tcell.KeyTab, tcell.KeyRight:
			v.selectTab(v.tab + 1)
		case tcell.KeyBacktab, tcell.KeyLeft:
			v.selectTab(v.tab - 1)
		case tcell.KeyEnter:
			v.expanded = !v.expanded
		case tcell.KeyRune:
			if n := int(e.Rune() - '1'); n >= 0 && n < len(tabs) {
				v.selectTab(n)
			}
			switch e.Rune() {
			case 'q':
				return true
			case '/':
				v.typing, v.filter = true, ""
				v.scroll = 0
			case 's':
				v.sortIndex = (v.sortIndex + 1) % (len(sortableColumns) + 1)
			case 'j', ' ':
				v.scroll++
			case 'k':
				v.scroll--
			}
		}
	}
	return false
}

// editFilter applies a key press to the filter that is being typed.
func (v *view) editFilter(e *tcell.EventKey) {
	switch e.Key() {
	case tcell.KeyEnter:
		v.typing = false
	case tcell.KeyEscape, tcell.KeyCtrlC:
		v.typing, v.filter = false, ""
	case tcell.KeyBackspace, tcell.KeyBackspace2:
		if r := []rune(v.filter); len(r) > 0 {
			v.filter = string(r[:len(r)-1])
		}
	case tcell.KeyRune:
		v.filter += string(e.Rune())
	}
}

// filterLines returns the lines that contain the filter, ignoring case.
func (v *view) filterLines(lines []Line) []Line {
	if v.filter == "" {
		return lines
	}
	var out []Line
	for _, l := range lines {
		if strings.Contains(strings.ToLower(l.String()), strings.ToLower(v.filter)) {
			out = append(out, l)
		}
	}
	return out
}

var helpLines = []Line{
	{{"q, Escape   quit", Normal}},
	{{"Tab, 1 to 7 switch view; Shift-Tab goes back", Normal}},
	{{"↑ ↓ Page    scroll", Normal}},
	{{"Enter       requests: what happened to each; events: full lines", Normal}},
	{{"/           show only lines that contain a word; Escape clears the filter", Normal}},
	{{"s           sort by the next column: CPU, memory, requests ...", Normal}},
	{{"?           show or hide this help", Normal}},
	{},
	{{"pingd top NODE shows the host of another node.", Dim}},
}

var styles = map[Style]tcell.Style{
	Normal: tcell.StyleDefault, Dim: tcell.StyleDefault.Dim(true), Bold: tcell.StyleDefault.Bold(true), Header: tcell.StyleDefault.Dim(true).Underline(true),
	Good: tcell.StyleDefault.Foreground(tcell.ColorGreen), Warn: tcell.StyleDefault.Foreground(tcell.ColorYellow).Bold(true),
	Bad: tcell.StyleDefault.Foreground(tcell.ColorRed).Bold(true), Info: tcell.StyleDefault.Foreground(tcell.ColorTeal),
}

// draw shows the verdict and the tab bar, which do not scroll, and the open tab below them.
func (v *view) draw() {
	screenWidth, height := v.screen.Size()
	column := ""
	if v.sortIndex > 0 {
		column = sortableColumns[v.sortIndex-1]
	}
	verdict := verdictLines(v.last, v.updated)
	if v.err != nil && time.Since(v.updated) > lostAfter {
		verdict = connectionLostLines(v.last, v.updated)
	}
	lines := tabs[v.tab].lines(v.last, layout{width: screenWidth, sortColumn: column, expanded: v.expanded, now: v.updated})
	switch {
	case v.help:
		lines = helpLines
	case v.tab == overviewTab: // it begins with the second line of the verdict, the cause
		lines = append(verdict[1:len(verdict):len(verdict)], lines...)
	}
	lines = v.filterLines(lines)
	keys := "s sort"
	if tabs[v.tab].truncates && !v.expanded {
		if slices.ContainsFunc(lines, func(l Line) bool { return width(l.String()) > screenWidth }) {
			keys = "Enter full lines"
		}
	} else {
		lines = wrapLines(lines, screenWidth)
	}
	const above, below = 2, 1 // lines that do not scroll
	v.scroll = max(min(v.scroll, len(lines)-height+above+below), 0)
	v.screen.Clear()
	v.drawLine(0, verdict[0])
	v.drawLine(1, tabBar(v.tab))
	for y := above; y < height-below && y-above+v.scroll < len(lines); y++ {
		v.drawLine(y, lines[y-above+v.scroll])
	}
	footer := Line{{v.updated.Format(time.TimeOnly) + "  q quit  Tab views  ↑↓ scroll  / filter  " + keys + "  ? help", Dim}}
	if column != "" {
		footer = append(footer, Span{"  sorted by " + column, Normal})
	}
	if v.typing || v.filter != "" {
		footer = Line{{"/" + v.filter, Normal}}
	}
	if v.err != nil {
		footer = Line{{"out of date: " + v.err.Error(), Warn}}
	}
	v.drawLine(height-1, footer)
	v.screen.Show()
}

func wrapLines(lines []Line, screenWidth int) []Line {
	var out []Line
	for _, l := range lines {
		out = append(out, l.wrap(screenWidth)...)
	}
	return out
}

func (v *view) drawLine(y int, l Line) {
	x := 0
	limit, _ := v.screen.Size()
	for _, s := range l {
		for _, r := range s.Text {
			if r == '\n' || x >= limit {
				break
			}
			v.screen.SetContent(x, y, r, nil, styles[s.Style])
			x += max(width(string(r)), 1)
		}
	}
}
