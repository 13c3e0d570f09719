// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package command

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"unicode/utf8"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/command/printable"
)

// gap is the number of spaces between columns.
const gap = 2

// A table holds rows of cells, and its first row has the headings. A table that is wider than the terminal is split into
// several tables that each start with the first column. Output that is not a terminal is never split.
//
// It is not an io.Writer, so that no value reaches it with its control characters unescaped.
type table struct {
	text  bytes.Buffer // cells are separated by tabs, and rows by line feeds
	out   io.Writer
	width int // terminal width, or 0 for unlimited
}

// NewTable returns a table with a row of headings, if any are given. Nothing is printed before Flush.
func NewTable(out io.Writer, headings ...string) *table {
	t := &table{out: out, width: TerminalWidth(out)}
	if len(headings) > 0 {
		t.Row(headings...)
	}
	return t
}

// Row adds a row.
func (t *table) Row(cells ...string) {
	escaped := make([]string, len(cells))
	for i, cell := range cells {
		escaped[i] = printable.Line(cell)
	}
	t.text.WriteString(strings.Join(escaped, "\t") + "\n")
}

// Printf adds cells. In the format, a tab ends a cell and a line feed ends a row. In the arguments they are escaped.
func (t *table) Printf(format string, args ...any) { printable.Fprintf(&t.text, format, args...) }

// Flush prints the table.
func (t *table) Flush() error {
	var rows [][]string
	for line := range strings.Lines(t.text.String()) {
		rows = append(rows, strings.Split(strings.TrimSuffix(line, "\n"), "\t"))
	}
	for i, columns := range splitColumns(rows, t.width) {
		w := tabwriter.NewWriter(t.out, 0, 0, gap, ' ', 0)
		if i > 0 {
			_, _ = io.WriteString(w, "\n") // Flush returns any error
		}
		for _, row := range rows {
			var cells []string
			for _, c := range columns {
				if c < len(row) {
					cells = append(cells, row[c])
				}
			}
			_, _ = io.WriteString(w, strings.Join(cells, "\t")+"\n") // likewise
		}
		if err := w.Flush(); err != nil {
			return err
		}
	}
	return nil
}

// splitColumns splits the columns into tables that each fit the width, and returns the column indexes of each table. A width
// of 0 yields a single table.
func splitColumns(rows [][]string, width int) (tables [][]int) {
	var widths []int
	for _, row := range rows {
		for i, cell := range row {
			if i == len(widths) {
				widths = append(widths, 0)
			}
			widths[i] = max(widths[i], utf8.RuneCountInString(cell))
		}
	}
	var now []int
	used := 0
	for i, w := range widths {
		if width > 0 && len(now) > 1 && used+gap+w > width {
			tables = append(tables, now)
			now, used = []int{0}, widths[0]
		}
		if len(now) > 0 {
			used += gap
		}
		now, used = append(now, i), used+w
	}
	return append(tables, now)
}

// OrDash returns s, or a dash for an empty cell.
func OrDash(s string) string { return cmp.Or(s, "-") }

// FormatBytes formats a size as Consul does: in powers of 1024, with at most one decimal, and zero without a unit.
func FormatBytes(n int64) string {
	if n == 0 {
		return "0"
	}
	v, unit := float64(n), 0
	for ; v >= 1024 && unit < 4; unit++ {
		v /= 1024
	}
	return strings.TrimSuffix(fmt.Sprintf("%.1f", v), ".0") + []string{"B", "KB", "MB", "GB", "TB"}[unit]
}
