// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package schedule

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
)

const example = `cluster servers=3 side # a comment
cast victim,peer
disk victim disks=data fault=stall as=stall
kill peer after=1s for=5s
wait 2s
end stall
pause servers
`

// diary is a Stage that records the events with their times.
type diary struct {
	began time.Time
	mu    sync.Mutex
	lines []string
}

func (*diary) Note(string, ...any) {}
func (*diary) Failed() bool        { return false }

func (*diary) Resolve(name, _ string) Names {
	return map[string]Names{Leader: {"c"}, Servers: {"a", "b", "c"}}[name]
}

func (d *diary) Begin(e Event) func() {
	record := func(sign string) {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.lines = append(d.lines, fmt.Sprint(time.Since(d.began), sign, e.Verb, e.On))
	}
	record(" +")
	if e.Verb == Settle {
		return nil
	}
	return func() { record(" -") }
}

func TestFollow(t *testing.T) {
	s, err := Parse("\ufeff" + strings.ReplaceAll(example, "\n", "\r\n"))
	if err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		d := &diary{began: time.Now()}
		Follow(d, s.Events)
		if took := time.Since(d.began); took != Length(s.Events) {
			t.Errorf("it took %v of virtual time, but its length is %v", took, Length(s.Events))
		}
		want := []string{"0s +disk[c]", "1s +kill[a]", "2s -disk[c]", "2s +pause[a b c]", "6s -kill[a]", "6s -pause[a b c]", "6s +settle[]"}
		if diff := cmp.Diff(want, d.lines); diff != "" {
			t.Error(diff)
		}
	})
}

func TestRefusals(t *testing.T) {
	const head = "cluster servers=3\n"
	for text, want := range map[string]string{
		"":                             "must begin with",
		"kill a":                       "must begin with",
		"cluster servers=6":            "1 to 5 servers",
		head + "kil a":                 `line 2: the verb "kil"`,
		head + "kill":                  "needs an argument",
		head + "kill x":                `the node "x"`,
		head + "kill a flush=1s":       `the option "flush"`,
		head + "kill a for=soon":       "invalid duration",
		head + "disk a fault=stall":    "needs a value for disks",
		head + "damage a file=journal": `the fault ""`,
		head + "end stall":             `the label "stall"`,
	} {
		if _, err := Parse(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %s", text, err, want)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add(example)
	f.Fuzz(func(t *testing.T, text string) {
		s, err := Parse(text)
		if err != nil {
			return
		}
		again, err := Parse(s.String())
		if err != nil || !cmp.Equal(s, again) {
			t.Errorf("%q reads back as %q, %v", s, again, err)
		}
	})
}
