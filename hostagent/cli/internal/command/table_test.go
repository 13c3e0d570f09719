// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package command

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// TestTable: a table is broken where a terminal is narrower, and nothing of it is lost.
func TestTable(t *testing.T) {
	printed := func(width int) string {
		var out strings.Builder
		w := NewTable(&out)
		w.width = width
		fmt.Fprintln(w, "NODE\tHTTP\tSTATE\tKEYS")
		fmt.Fprintln(w, "a\t127.0.0.1:8500\tleader\t12")
		fmt.Fprintln(w, "b\t127.0.0.2:8500\tunreachable\t-")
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
