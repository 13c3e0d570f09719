// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package provision

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// reported returns the lines that text produces if it is written in pieces of the given size.
func reported(g runInputs, text string, piece int) (all []string) {
	g.output = func(_, line string) { all = append(all, line) }
	l := newLines("s", g)
	for p := range slices.Chunk([]byte(text), piece) {
		_, _ = l.Write(p) // it never fails
	}
	l.close()
	_, _ = l.Write([]byte("late\n"))
	return all
}

func TestLines(t *testing.T) {
	g := runInputs{secrets: []string{"correct horse", "first-line\nsecond-line\rthird-line"}}
	words := strings.Repeat("word ", lineBytes/5-1)
	for name, tc := range map[string]struct {
		text string
		want []string
	}{
		"line ends":            {"a\r\n\n  b\r10%\r20%", []string{"a", "  b", "10%", "20%"}},
		"a secret":             {"is correct horse.\n", []string{"is " + hidden + "."}},
		"a secret of lines":    {"first-line\nsecond-line\rthird-line\n", []string{hidden, hidden, hidden}},
		"an unfinished secret": {"is correct ho", []string{"is " + hidden}},
		"a secret at the cut":  {words + "correct horse" + strings.Repeat("x", 1<<16) + "\nnext", []string{words + "… (shortened)", "next"}},
		"terminal codes":       {"\x1b[1;31mcorrect\x1b[m horse\a", []string{hidden + "?"}},
		"invalid UTF-8":        {"a\xffb", []string{"a?b"}},
	} {
		for _, piece := range []int{1, 7, 1 << 20} {
			if diff := cmp.Diff(tc.want, reported(g, tc.text, piece)); diff != "" {
				t.Errorf("%s, in pieces of %d: %s", name, piece, diff)
			}
		}
	}
	if got := reported(runInputs{unknown: []string{"token"}}, "anything\n", 1); got != nil {
		t.Errorf("with a secret that cannot be redacted: %q", got)
	}
}

func FuzzLines(f *testing.F) {
	f.Add("a\n", "\rb", lineBytes-3, uint8(2))
	f.Fuzz(func(t *testing.T, before, after string, padding int, piece uint8) {
		const secret = "correct horse"
		text := before + strings.Repeat(" ", min(max(padding, 0), 2*lineBytes)) + secret + after
		for _, line := range reported(runInputs{secrets: []string{secret}}, text, int(piece)+1) {
			if strings.Contains(line, secret) || strings.ContainsAny(line, "\r\n") || len(line) > lineBytes+20 {
				t.Errorf("line %q", line)
			}
		}
	})
}

// The output of successful and of failed steps is reported, without the secrets of any step.
func TestOutput(t *testing.T) {
	var got []string
	h := NewHost(t.TempDir(), "n1")
	h.Output = func(step, line string) { got = append(got, step+": "+line) }
	_, err := h.Run(t.Context(), []Step{
		{Name: "one", Shell: &Shell{Script: `echo out; echo "err $T" >&2`, Env: map[string]Value{"T": Secret("correct-horse")}}},
		{Name: "two", Shell: &Shell{Script: "printf correct-horse; exit 3"}},
	}, nil)
	if err == nil {
		t.Error("the second step did not fail")
	}
	if diff := cmp.Diff([]string{"one: out", "one: err " + hidden, "two: " + hidden}, got); diff != "" {
		t.Error(diff)
	}
}
