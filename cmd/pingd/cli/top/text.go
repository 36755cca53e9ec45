package top

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"pingd/monitor/termtext"

	"github.com/rivo/uniseg"
)

// Style is the meaning of a piece of text. Colour is never the only sign of it.
type Style int

// The styles.
const (
	Normal Style = iota
	Dim
	Bold
	Head // of a table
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

// cut shortens a text to n cells and marks it with ….
func cut(s string, n int) string {
	if width(s) <= n {
		return s
	}
	used := 0
	for at, r := range s {
		if used += width(string(r)); used > n-1 {
			return s[:at] + "…"
		}
	}
	return s
}

// fold breaks a line between words so that it fits on a screen of n cells. The next lines are indented
// as the last span is. Words that are too long are broken, so that nothing is lost.
func (l Line) fold(n int) []Line {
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
					line, used = append(line, Span{word, s.Style}), used+width(word)
					break
				}
				if used > indent { // it may fit on the next line
					out, line, used = append(out, line), Line{{strings.Repeat(" ", indent), Normal}}, indent
					continue
				}
				part, at := 0, 0
				for i, r := range word {
					if part += width(string(r)); used+part > n && i > 0 {
						break
					}
					at = i + len(string(r))
				}
				line, used, word = append(line, Span{word[:at], s.Style}), n, word[at:]
			}
		}
	}
	return append(out, line)
}

// name returns a text from another machine, without control characters.
func name(s string) Span { return Span{termtext.Sanitize(s), Normal} }

// table has rows of cells under a head. Columns whose head ends in a blank are aligned left, the
// others right.
type table struct {
	head []string
	rows [][]Span
	most int // rows that are shown, after sorting; 0: all
}

func (t *table) add(cells ...Span) { t.rows = append(t.rows, cells) }

// sortable are the columns by which the tables may be sorted, in the order of the key s.
var sortable = [...]string{"CPU", "MEMORY", "REQ/S", "ERRORS", "P99", "LAG", "DATA"}

// sort puts the rows with the greatest values of a column first. Tables without it stay as they are.
func (t *table) sort(column string) {
	at := slices.Index(t.head, column)
	if at < 0 {
		return
	}
	value := func(row []Span) float64 {
		if at >= len(row) {
			return -1
		}
		return quantity(row[at].Text)
	}
	slices.SortStableFunc(t.rows, func(a, b []Span) int { return cmp.Compare(value(b), value(a)) })
}

// factors are the units that this package writes. Those of times give milliseconds.
var factors = map[string]float64{
	"": 1, "/s": 1, "%": 1, "k": 1e3, "k/s": 1e3, "M": 1e6, "M/s": 1e6, "ms": 1, "s": 1e3,
	"B": 1, "KiB": 1 << 10, "MiB": 1 << 20, "GiB": 1 << 30, "TiB": 1 << 40, "PiB": 1 << 50,
}

// quantity returns the value of a cell as it is written; -1 for one without a value.
func quantity(text string) float64 {
	end := strings.IndexFunc(text, func(r rune) bool { return (r < '0' || r > '9') && r != '.' && r != '-' && r != '+' && r != 'e' })
	if end < 0 {
		end = len(text)
	}
	n, err := strconv.ParseFloat(text[:end], 64)
	factor, known := factors[strings.TrimSpace(text[end:])]
	if err != nil || !known {
		return -1
	}
	return n * factor
}

// leastCut is how many cells a column must have left to be shown in part.
const leastCut = 10

// lines returns the table, without the columns that do not fit on the screen.
func (t *table) lines(screen int) []Line {
	if len(t.rows) == 0 {
		return nil
	}
	if t.most > 0 {
		t.rows = t.rows[:min(len(t.rows), t.most)]
	}
	wide := make([]int, len(t.head))
	for i, h := range t.head {
		wide[i] = width(strings.TrimSpace(h))
	}
	for _, row := range t.rows {
		for i, c := range row {
			wide[i] = min(max(wide[i], width(c.Text)), max(screen/2, 8))
		}
	}
	head := make([]Span, len(t.head))
	for i, h := range t.head {
		head[i] = Span{strings.TrimSpace(h), Head}
	}
	out := make([]Line, 0, len(t.rows)+1)
	for _, row := range append([][]Span{head}, t.rows...) {
		line, used := Line{}, 0
		for i, c := range row {
			cell := wide[i]
			if rest := screen - used; cell > rest && rest >= leastCut && strings.HasSuffix(t.head[i], " ") {
				cell = rest // part of a text is better than none
			}
			text := cut(c.Text, cell)
			gap := strings.Repeat(" ", cell-width(text))
			if !strings.HasSuffix(t.head[i], " ") {
				text, gap = gap+text, ""
			}
			if used+cell > screen && i > 0 {
				break
			}
			line = append(line, Span{text + gap, c.Style}, Span{"  ", Normal})
			used += cell + 2
		}
		out = append(out, line)
	}
	return out
}

// bars are the heights in a chart.
var bars = []rune("▁▂▃▄▅▆▇█")

// chart returns a chart of values in n cells, the newest on the right. top is the value of the
// highest bar, 0: the greatest value. A gap is blank.
func chart(values []float64, n int, top float64) string {
	n = max(n, 0) // a long number may leave no space
	if len(values) > n {
		values = values[len(values)-n:]
	}
	if top == 0 {
		for _, v := range values {
			top = max(top, v)
		}
	}
	var b strings.Builder
	b.WriteString(strings.Repeat(" ", n-len(values)))
	for _, v := range values {
		switch {
		case v != v:
			b.WriteByte(' ')
		case top <= 0:
			b.WriteRune(bars[0])
		default:
			b.WriteRune(bars[min(max(int(v/top*float64(len(bars))), 0), len(bars)-1)])
		}
	}
	return b.String()
}
