//go:build e2e

package main

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
)

// table is a table of text that is printed with aligned columns.
type table struct {
	Header []string
	Rows   [][]string
}

// Add appends a row.
func (t *table) Add(cells ...string) { t.Rows = append(t.Rows, cells) }

// Write prints the table, each column as wide as its widest cell.
func (t *table) Write(w io.Writer) error {
	tw := tabwriter.NewWriter(w, 0, 0, 2, ' ', tabwriter.AlignRight)
	for _, row := range append([][]string{t.Header}, t.Rows...) {
		fmt.Fprintln(tw, strings.Join(row, "\t")+"\t")
	}
	if err := tw.Flush(); err != nil {
		return fmt.Errorf("write table: %w", err)
	}
	return nil
}

// writeJSON prints v as one indented object.
func writeJSON(w io.Writer, v any) error {
	e := json.NewEncoder(w)
	e.SetIndent("", "  ")
	if err := e.Encode(v); err != nil {
		return fmt.Errorf("write report: %w", err)
	}
	return nil
}

// formatCount formats an integer with thousands separators: 12,345.
func formatCount[T ~int | ~int64 | ~uint64](n T) string { return groupDigits(fmt.Sprint(n)) }

// formatRate rounds v to an integer and formats it with thousands separators.
func formatRate(v float64) string { return groupDigits(fmt.Sprintf("%.0f", v)) }

func groupDigits(digits string) string {
	sign := ""
	if rest, ok := strings.CutPrefix(digits, "-"); ok {
		sign, digits = "-", rest
	}
	for i := len(digits) - 3; i > 0; i -= 3 {
		digits = digits[:i] + "," + digits[i:]
	}
	return sign + digits
}

// formatMillis formats milliseconds with about three significant digits.
func formatMillis(v float64) string {
	switch {
	case v >= 100:
		return fmt.Sprintf("%.0f", v)
	case v >= 10:
		return fmt.Sprintf("%.1f", v)
	default:
		return fmt.Sprintf("%.2f", v)
	}
}
