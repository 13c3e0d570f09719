// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package space

import (
	"math"
	"strings"
	"testing"
)

func TestMajority(t *testing.T) {
	kinds := map[string]Follower{
		"ample":     {Report: &Report{Spare: gb, Room: gb}},
		"full":      {Full: true, Report: &Report{Spare: -mb, Room: 10 * mb}},
		"exhausted": {Full: true, Report: &Report{Spare: -40 * mb}},
		"outrun":    {Report: &Report{Spare: mb, Room: 17 * mb}, Sent: 20 * mb},
		"down":      {Absent: true},
		"old":       {Sent: tb},
		"old-full":  {Full: true},
	}
	const unlimited = math.MaxInt64
	for _, c := range []struct {
		followers, short string
		spare            int64
	}{
		{"", "", unlimited},
		{"ample", "", gb},
		{"full", "full", -mb},
		{"old", "", unlimited},
		{"exhausted ample", "", gb},
		{"full exhausted", "full exhausted", -mb},
		{"full down", "", unlimited},
		{"exhausted down", "exhausted", unlimited},
		{"outrun outrun", "outrun outrun", mb},
		{"outrun ample", "", gb},
		{"exhausted old", "", unlimited},
		{"old-full full", "old-full full", unlimited},
		{"old-full down", "", unlimited},
		{"full full ample", "full full", -mb},
		{"exhausted exhausted ample ample", "", gb},
		{"full full full ample", "full full full", -mb},
		{"exhausted down down ample", "exhausted", unlimited},
		{"exhausted down down down", "", unlimited},
	} {
		var followers []Follower
		for name := range strings.FieldsSeq(c.followers) {
			f := kinds[name]
			f.Name = name
			followers = append(followers, f)
		}
		got := JudgeMajority(followers)
		if strings.Join(got.Short, " ") != c.short || got.Spare != c.spare {
			t.Errorf("%q: %+v, want short %q, spare %d", c.followers, got, c.short, c.spare)
		}
	}
}

func TestReportedRoom(t *testing.T) {
	for name, c := range map[string]struct{ free, journal, used, want int64 }{
		"a journal hides no disk that fills": {72 * mb, gb, 0, 20 * mb},
		"nearly full":                        {50 * mb, 0, 0, 9 * mb},
		"only deletions fit":                 {30 * mb, 0, 0, 0},
		"the side disk stands in":            {0, gb, 12 * mb, 500 * mb},
		"until half of it is used":           {0, gb, gb / 2, 0},
	} {
		if got := Plan(Usage{Size: Size{gb, c.free}}).Report(c.journal, c.used).Room; got != c.want {
			t.Errorf("%s: %d MB, want %d", name, got/mb, c.want/mb)
		}
	}
}
