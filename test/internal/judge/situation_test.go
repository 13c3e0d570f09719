// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package judge

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/schedule"
)

func TestWhenWritesMustResume(t *testing.T) {
	const stall = "disk a disks=data fault=stall;"
	for text, want := range map[string]bool{
		"":                true,
		stall:             true,
		"stop b;" + stall: true,
		stall + "disk a disks=side fault=read-only":             true,
		"stop b;" + stall + "disk a disks=side fault=read-only": false,
		stall + "disk b disks=data fault=stall":                 false,
		stall + "stop b":                                        false,
		"isolate a":                                             false,
		"stop a,b":                                              false,
		"power-cut a,b,c; start a,b; wait 4s":                   false,
		"power-cut a,b,c; start a,b; wait 5s":                   true,
		stall + "power-cut a,b,c; start a,b; wait 5s":           false,
		stall + "power-cut a,b,c; start a,b,c; wait 5s":         true,
	} {
		parsed, err := schedule.Parse("cluster servers=3 side\n" + strings.ReplaceAll(text, ";", "\n"))
		if err != nil {
			t.Fatal(err)
		}
		synctest.Test(t, func(t *testing.T) {
			s := newSituation(parsed.Cluster, 3)
			for _, e := range parsed.Events {
				if e.Verb == schedule.Wait {
					time.Sleep(e.Time)
				} else {
					s.begin(&e)
				}
			}
			if got := !s.excusesOutage(); got != want {
				t.Errorf("%q: got %t, want %t", text, got, want)
			}
		})
	}
}
