// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package command

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// TestTable checks that a table wider than the terminal is split without losing a column.
func TestTable(t *testing.T) {
	printed := func(width int) string {
		var out strings.Builder
		w := NewTable(&out)
		w.width = width
		w.Row("NODE", "HTTP", "STATE", "KEYS")
		w.Row("a", "127.0.0.1:8500", "leader", "12")
		w.Row("b", "127.0.0.2:8500", "unreachable", "-")
		if err := w.Flush(); err != nil {
			t.Fatal(err)
		}
		return out.String()
	}
	const whole = `
NODE  HTTP            STATE        KEYS
a     127.0.0.1:8500  leader       12
b     127.0.0.2:8500  unreachable  -
`
	for width, want := range map[int]string{0: whole, 39: whole, 38: `
NODE  HTTP            STATE
a     127.0.0.1:8500  leader
b     127.0.0.2:8500  unreachable

NODE  KEYS
a     12
b     -
`, 5: `
NODE  HTTP
a     127.0.0.1:8500
b     127.0.0.2:8500

NODE  STATE
a     leader
b     unreachable

NODE  KEYS
a     12
b     -
`} {
		if diff := cmp.Diff(want, "\n"+printed(width)); diff != "" {
			t.Errorf("%d columns: %s", width, diff)
		}
	}
}

func TestTableEscapesCells(t *testing.T) {
	var out strings.Builder
	w := NewTable(&out)
	w.Row("NAME", "TAGS")
	w.Row("a\tb", "\x1b[2J")
	w.Printf("%s\t%v\n", "c\nd", []string{"\r"})
	if err := w.Flush(); err != nil {
		t.Fatal(err)
	}
	const want = `
NAME    TAGS
"a\tb"  "\x1b[2J"
"c\nd"  "[\r]"
`
	if diff := cmp.Diff(want, "\n"+out.String()); diff != "" {
		t.Error(diff)
	}
}
