package top

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"strings"

	"pingd/monitor/termtext"

	"github.com/rivo/uniseg"
)

// Style is the meaning of a piece of text. The text never relies on color alone to convey it.
type Style int

// The styles.
const (
	Normal Style = iota
	Dim
	Bold
	Header // a table's header row
	Good
	Warn
	Bad
	Info
)

// Span is a piece of a line with one style.
type Span struct {
	Text  string
	Style Style
}

// Line is a line of text.
type Line []Span

// String returns the line without styles.
func (l Line) String() string {
	var b strings.Builder
	for _, s := range l {
		b.WriteString(s.Text)
	}
	return strings.TrimRight(b.String(), " ")
}

// width returns the number of cells that s takes on the screen. Control characters must have been
// replaced by termtext.Sanitize.
func width(s string) int { return uniseg.StringWidth(s) }

// truncate shortens s to at most n cells, ending in an ellipsis.
func truncate(s string, n int) string {
	if width(s) <= n {
		return s
	}
	used := 0
	for at, r := range s {
		used += width(string(r))
		if used > n-1 {
			return s[:at] + "…"
		}
	}
	return s
}

// wrap breaks a line between words so that it fits in n cells. Continuation lines are indented to
// where the last span starts. A word that is too long is split, so that nothing is lost.
func (l Line) wrap(n int) []Line {
	if width(l.String()) <= n || n < 8 {
		return []Line{l}
	}
	indent := 0
	for _, s := range l[:len(l)-1] {
		indent += width(s.Text)
	}
	last := l[len(l)-1].Text
	indent = min(indent+len(last)-len(strings.TrimLeft(last, " ")), n/3)
	var out []Line
	line, used := Line{}, 0
	for _, s := range l {
		for _, word := range strings.SplitAfter(s.Text, " ") {
			for word != "" {
				if used+width(strings.TrimRight(word, " ")) <= n {
					line = append(line, Span{word, s.Style})
					used += width(word)
					break
				}
				if used > indent { // it may fit on the next line
					out = append(out, line)
					line = Line{{strings.Repeat(" ", indent), Normal}}
					used = indent
					continue
				}
				// The word does not fit on a line of its own, so split it.
				partWidth, end := 0, 0
				for i, r := range word {
					partWidth += width(string(r))
					if used+partWidth > n && i > 0 {
						break
					}
					end = i + len(string(r))
				}
				line = append(line, Span{word[:end], s.Style})
				used = n
				word = word[end:]
			}
		}
	}
	return append(out, line)
}

// sanitizedSpan returns text from another machine with its control characters replaced.
func sanitizedSpan(s string) Span { return Span{termtext.Sanitize(s), Normal} }

// table holds rows of cells under a header. A column whose header ends in a space is left-aligned,
// and the other columns are right-aligned.
type table struct {
	header  []string
	rows    [][]Span
	maxRows int // the number of rows shown, after sorting; 0 means all
}

func (t *table) add(cells ...Span) { t.rows = append(t.rows, cells) }

// sortableColumns lists the columns that the key s cycles through.
var sortableColumns = [...]string{"CPU", "MEMORY", "REQ/S", "ERRORS", "P99", "LAG", "DATA"}

// sort sorts the rows by a column, in descending order. It does nothing if the table has no such
// column.
func (t *table) sort(column string) {
	index := slices.Index(t.header, column)
	if index < 0 {
		return
	}
	value := func(row []Span) float64 {
		if index >= len(row) {
			return -1
		}
		return parseQuantity(row[index].Text)
	}
	slices.SortStableFunc(t.rows, func(a, b []Span) int { return cmp.Compare(value(b), value(a)) })
}

// unitFactors gives the factor of each unit that this package prints. Times are converted to
// milliseconds.
var unitFactors = map[string]float64{
	"": 1, "/s": 1, "%": 1, "k": 1e3, "k/s": 1e3, "M": 1e6, "M/s": 1e6, "ms": 1, "s": 1e3,
	"B": 1, "KiB": 1 << 10, "MiB": 1 << 20, "GiB": 1 << 30, "TiB": 1 << 40, "PiB": 1 << 50,
}

// parseQuantity returns the numeric value of a cell's text, or -1 if it has none.
func parseQuantity(text string) float64 {
	end := strings.IndexFunc(text, func(r rune) bool { return (r < '0' || r > '9') && r != '.' && r != '-' && r != '+' && r != 'e' })
	if end < 0 {
		end = len(text)
	}
	n, err := strconv.ParseFloat(text[:end], 64)
	factor, known := unitFactors[strings.TrimSpace(text[end:])]
	if err != nil || !known {
		return -1
	}
	return n * factor
}

// minTruncatedWidth is the least space in which a text column is shown truncated instead of being
// dropped.
const minTruncatedWidth = 10

// lines renders the table, without the columns that do not fit on the screen.
func (t *table) lines(screenWidth int) []Line {
	if len(t.rows) == 0 {
		return nil
	}
	if t.maxRows > 0 {
		t.rows = t.rows[:min(len(t.rows), t.maxRows)]
	}
	widths := make([]int, len(t.header))
	for i, h := range t.header {
		widths[i] = width(strings.TrimSpace(h))
	}
	// A column is as wide as its widest cell, but takes at most half of the screen.
	for _, row := range t.rows {
		for i, c := range row {
			widths[i] = min(max(widths[i], width(c.Text)), max(screenWidth/2, 8))
		}
	}
	header := make([]Span, len(t.header))
	for i, h := range t.header {
		header[i] = Span{strings.TrimSpace(h), Header}
	}
	out := make([]Line, 0, len(t.rows)+1)
	for _, row := range append([][]Span{header}, t.rows...) {
		line, used := Line{}, 0
		for i, c := range row {
			cell := widths[i]
			leftAligned := strings.HasSuffix(t.header[i], " ")
			if rest := screenWidth - used; cell > rest && rest >= minTruncatedWidth && leftAligned {
				cell = rest // part of a text is better than none
			}
			text := truncate(c.Text, cell)
			gap := strings.Repeat(" ", cell-width(text))
			if !leftAligned {
				text, gap = gap+text, ""
			}
			if used+cell > screenWidth && i > 0 {
				break
			}
			line = append(line, Span{text + gap, c.Style}, Span{"  ", Normal})
			used += cell + 2
		}
		out = append(out, line)
	}
	return out
}

// bars are the characters for the heights in a chart.
var bars = []rune("▁▂▃▄▅▆▇█")

// chart draws values as a bar chart of n cells, with the newest value on the right. top is the
// value of a full bar; 0 scales the chart to the largest value. A gap (NaN) is left blank.
func chart(values []float64, n int, top float64) string {
	n = max(n, 0) // a long number may leave no space
	if len(values) > n {
		values = values[len(values)-n:]
	}
	if top == 0 {
		for _, v := range values {
			if !math.IsNaN(v) {
				top = max(top, v)
			}
		}
	}
	var b strings.Builder
	b.WriteString(strings.Repeat(" ", n-len(values)))
	for _, v := range values {
		switch {
		case math.IsNaN(v):
			b.WriteByte(' ')
		case top <= 0:
			b.WriteRune(bars[0])
		default:
			b.WriteRune(bars[min(max(int(v/top*float64(len(bars))), 0), len(bars)-1)])
		}
	}
	return b.String()
}
