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
	// lostAfter is the age from which the last state says nothing about the present.
	lostAfter = 3 * time.Second
)

// Once writes a snapshot as text, for an output that is not a terminal.
func Once(ctx context.Context, c *Client, w io.Writer) error {
	s, err := c.Fetch(ctx)
	if err != nil {
		return err
	}
	for _, l := range Lines(s, 160, "", time.Now()) {
		if _, err := fmt.Fprintln(w, l); err != nil {
			return err
		}
	}
	return nil
}

// view is the content of the screen.
type view struct {
	screen tcell.Screen
	last   *Snapshot
	err    error // why the content is out of date
	at     time.Time
	down   int // lines scrolled

	tab    int
	opened bool          // with the details of each row
	asks   *atomic.Int32 // the tab for which poll requests the state
	wake   chan struct{} // tells it not to wait for the next second

	filter string // only lines with it are shown
	typing bool   // the filter
	help   bool
	sorted int // place in sortable of the column that sorts, from 1; 0: none
}

// Follow shows the state of c on the screen, updated each second, until ctx ends or the user
// presses q, Escape or Ctrl-C. It restores the terminal at the end. It returns an error if the
// first request fails; after later failures the screen shows the last state, marked as such.
func Follow(ctx context.Context, c *Client, screen tcell.Screen) error {
	first, err := fetch(ctx, c, 0)
	if err != nil {
		return err
	}
	if err := screen.Init(); err != nil {
		return fmt.Errorf("open the terminal: %w\nhint: pingd top --once prints the same as text", err)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	answers := make(chan answer)
	v := &view{screen: screen, at: time.Now(), asks: new(atomic.Int32), wake: make(chan struct{}, 1)}
	go v.poll(ctx, c, answers)
	keys := make(chan tcell.Event)
	left := make(chan struct{})
	go screen.ChannelEvents(keys, left)
	defer func() {
		cancel()
		close(left)
		screen.Fini()
		for range keys { // until the goroutine of ChannelEvents has ended
		}
		for range answers {
		}
	}()
	v.show(first)
	for {
		v.draw()
		select {
		case a, ok := <-answers:
			if !ok { // ctx has ended
				return nil
			}
			if v.err = a.err; a.err == nil {
				v.show(a.snapshot)
			}
		case e, ok := <-keys:
			if !ok || v.handle(e) {
				return nil
			}
		case <-ctx.Done():
			return nil
		}
	}
}

type answer struct {
	snapshot *Snapshot
	err      error
}

func fetch(ctx context.Context, c *Client, tab int) (*Snapshot, error) {
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	s, err := c.Fetch(ctx)
	if err == nil {
		c.ask(ctx, s, tab)
	}
	return s, err
}

// poll sends a snapshot each second until ctx ends, and then closes answers.
func (v *view) poll(ctx context.Context, c *Client, answers chan<- answer) {
	defer close(answers)
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-v.wake:
		case <-ctx.Done():
			return
		}
		s, err := fetch(ctx, c, int(v.asks.Load()))
		select {
		case answers <- answer{s, err}:
		case <-ctx.Done():
			return
		}
	}
}

func (v *view) show(s *Snapshot) {
	v.at, v.last = time.Now(), s
}

// choose opens a tab, counted around the end.
func (v *view) choose(tab int) {
	v.tab, v.down, v.opened = (tab+len(tabs))%len(tabs), 0, false
	v.asks.Store(int32(v.tab)) //nolint:gosec // one of a few
	select {
	case v.wake <- struct{}{}:
	default:
	}
}

// handle handles a key; it reports whether to leave.
func (v *view) handle(e tcell.Event) (leave bool) {
	_, height := v.screen.Size()
	switch e := e.(type) {
	case *tcell.EventResize:
		v.screen.Sync()
	case *tcell.EventKey:
		if v.typing {
			v.edit(e)
			return false
		}
		v.help = v.help != (e.Key() == tcell.KeyRune && e.Rune() == '?')
		switch e.Key() {
		case tcell.KeyEscape, tcell.KeyCtrlC:
			if v.filter != "" && e.Key() == tcell.KeyEscape {
				v.filter = ""
				return false
			}
			return true
		case tcell.KeyDown:
			v.down++
		case tcell.KeyUp:
			v.down--
		case tcell.KeyPgDn:
			v.down += height - 3
		case tcell.KeyPgUp:
			v.down -= height - 3
		case tcell.KeyHome:
			v.down = 0
		case tcell.KeyTab, tcell.KeyRight:
			v.choose(v.tab + 1)
		case tcell.KeyBacktab, tcell.KeyLeft:
			v.choose(v.tab - 1)
		case tcell.KeyEnter:
			v.opened = !v.opened
		case tcell.KeyRune:
			if n := int(e.Rune() - '1'); n >= 0 && n < len(tabs) {
				v.choose(n)
			}
			switch e.Rune() {
			case 'q':
				return true
			case '/':
				v.typing, v.filter, v.down = true, "", 0
			case 's':
				v.sorted = (v.sorted + 1) % (len(sortable) + 1)
			case 'j', ' ':
				v.down++
			case 'k':
				v.down--
			}
		}
	}
	return false
}

// edit changes the filter as the user types it.
func (v *view) edit(e *tcell.EventKey) {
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

// matching returns the lines with the filter.
func (v *view) matching(lines []Line) []Line {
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
	{{"Tab, 1 to 7 another view; Shift-Tab goes back", Normal}},
	{{"↑ ↓ Page    scroll", Normal}},
	{{"Enter       requests: what happened to each; events: whole lines", Normal}},
	{{"/           show only lines with a word; Escape ends that", Normal}},
	{{"s           sort by CPU, memory, requests ..., whatever a table has", Normal}},
	{{"?           these keys", Normal}},
	{},
	{{"pingd top NODE shows the host of another node.", Dim}},
}

var styles = map[Style]tcell.Style{
	Normal: tcell.StyleDefault, Dim: tcell.StyleDefault.Dim(true), Bold: tcell.StyleDefault.Bold(true), Head: tcell.StyleDefault.Dim(true).Underline(true),
	Good: tcell.StyleDefault.Foreground(tcell.ColorGreen), Warn: tcell.StyleDefault.Foreground(tcell.ColorYellow).Bold(true),
	Bad: tcell.StyleDefault.Foreground(tcell.ColorRed).Bold(true), Info: tcell.StyleDefault.Foreground(tcell.ColorTeal),
}

// draw shows the health and the names of the tabs, which do not scroll, and the open tab below them.
func (v *view) draw() {
	wide, height := v.screen.Size()
	column := ""
	if v.sorted > 0 {
		column = sortable[v.sorted-1]
	}
	head := verdict(v.last, v.at)
	if v.err != nil && time.Since(v.at) > lostAfter {
		head = lost(v.last, v.at)
	}
	lines := tabs[v.tab].lines(v.last, layout{screen: wide, sorted: column, open: v.opened, now: v.at})
	switch {
	case v.help:
		lines = helpLines
	case v.tab == 0:
		lines = append(head[1:len(head):len(head)], lines...)
	}
	lines = v.matching(lines)
	keys := "s sort"
	if tabs[v.tab].brief && !v.opened {
		if slices.ContainsFunc(lines, func(l Line) bool { return width(l.String()) > wide }) {
			keys = "Enter whole lines"
		}
	} else {
		lines = folded(lines, wide)
	}
	const above, below = 2, 1 // lines that stay
	v.down = max(min(v.down, len(lines)-height+above+below), 0)
	v.screen.Clear()
	v.put(0, head[0])
	v.put(1, bar(v.tab))
	for y := above; y < height-below && y-above+v.down < len(lines); y++ {
		v.put(y, lines[y-above+v.down])
	}
	foot := Line{{v.at.Format(time.TimeOnly) + "  q quit  Tab views  ↑↓ scroll  / filter  " + keys + "  ? help", Dim}}
	if column != "" {
		foot = append(foot, Span{"  sorted by " + column, Normal})
	}
	if v.typing || v.filter != "" {
		foot = Line{{"/" + v.filter, Normal}}
	}
	if v.err != nil {
		foot = Line{{"out of date: " + v.err.Error(), Warn}}
	}
	v.put(height-1, foot)
	v.screen.Show()
}

func folded(lines []Line, wide int) []Line {
	var out []Line
	for _, l := range lines {
		out = append(out, l.fold(wide)...)
	}
	return out
}

func (v *view) put(y int, l Line) {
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
