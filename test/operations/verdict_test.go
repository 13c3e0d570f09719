// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package operations

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

func TestJudge(t *testing.T) {
	var (
		fine     = Outcome{}
		stuck    = Outcome{Stuck: "no write"}
		remedied = Outcome{Stuck: "no write", Remedied: true}
		unlocked = Outcome{LostLock: true}
	)
	// status has one sample for every 25 seconds.
	status := func(misleading ...string) (o Outcome) {
		for i, failure := range misleading {
			o.Samples = append(o.Samples, Sample{At: time.Duration(i) * 25 * time.Second, Misleading: failure})
		}
		return o
	}
	const kills, wipesSeed = "seed: kill s2, kill s3", "seed: wipe s1 without peers, kill s3"
	for _, c := range []struct {
		name, sequence   string
		consul, holdfast Run
		want             string
	}{
		{"both recover", kills, Run{fine, fine, fine}, Run{fine, fine, fine}, ""},
		{"only Holdfast recovers", kills, Run{fine, stuck}, Run{fine, fine, fine}, ""},
		{"neither recovers", kills, Run{fine, stuck}, Run{fine, stuck}, ""},
		{"only Consul recovers", kills, Run{fine, fine, fine}, Run{fine, stuck}, "step 1 (kill s2): Holdfast did not recover, unlike Consul: no write"},
		{"Consul was stuck earlier", kills, Run{fine, stuck}, Run{fine, fine, stuck}, "step 2 (kill s3): Holdfast did not recover: no write"},
		{"neither starts", kills, Run{stuck}, Run{stuck}, "Consul did not form a cluster, so nothing was compared with it"},
		{"a step is missing", kills, Run{fine, fine, fine}, Run{fine, fine}, "step 2 (kill s3): Holdfast did not run it"},

		{"the remedy works", wipesSeed, Run{fine, fine, fine}, Run{fine, remedied, fine}, ""},
		{"the remedy fails", wipesSeed, Run{fine, stuck}, Run{fine, stuck}, "step 1 (wipe s1 without peers): the documented remedy did not recover Holdfast: no write"},
		{"a remedy is not documented", kills, Run{fine, fine, fine}, Run{fine, remedied, fine}, "step 1 (kill s2): Holdfast did not recover, unlike Consul: no write"},
		{"a step after the remedy fails", wipesSeed, Run{fine, fine, fine}, Run{fine, remedied, stuck}, "step 2 (kill s3): Holdfast did not recover, unlike Consul: no write"},

		{"the status lags", kills, Run{fine, fine, fine}, Run{fine, status("a", "b", "c", "", "d", "e"), fine}, ""},
		{"the status misleads", kills, Run{fine, stuck}, Run{fine, status("", "a", "b", "c", "d", ""), fine}, "step 1 (kill s2): the status stayed healthy although d"},

		{"both lose the lock", kills, Run{fine, unlocked, fine}, Run{fine, unlocked, fine}, ""},
		{"the holder reboots", "seed: reboot c1", Run{fine, fine}, Run{fine, unlocked}, ""},
		{"a lock has two holders", "seed: rebuild", Run{fine, unlocked}, Run{fine, {LostLock: true, SecondHolder: "c2"}}, "step 1 (rebuild): c2 acquired the lock while the session of its holder existed"},
		{"another node reboots", "seed: reboot c2", Run{fine, fine}, Run{fine, unlocked}, "step 1 (reboot c2): the application lost its lock, unlike Consul"},
	} {
		var want []string
		if c.want != "" {
			want = []string{c.want}
		}
		if diff := cmp.Diff(want, Judge(mustParse(t, c.sequence), []Reference{{"Consul", c.consul}}, c.holdfast)); diff != "" {
			t.Errorf("%s: %s", c.name, diff)
		}
	}
}

func TestJudgeWithRelease(t *testing.T) {
	var (
		fine     = Outcome{}
		stuck    = Outcome{Stuck: "no write"}
		remedied = Outcome{Stuck: "no write", Remedied: true}
		unlocked = Outcome{LostLock: true}
	)
	const kills = "seed: kill s2, kill s3"
	for _, c := range []struct {
		name, sequence            string
		consul, release, holdfast Run
		want                      string
	}{
		{"only the release recovers", kills, Run{fine, stuck}, Run{fine, fine, fine}, Run{fine, stuck}, "step 1 (kill s2): Holdfast did not recover, unlike the release: no write"},
		{"only Consul recovers", kills, Run{fine, fine, fine}, Run{fine, stuck}, Run{fine, stuck}, "step 1 (kill s2): Holdfast did not recover, unlike Consul: no write"},
		{"both recover", kills, Run{fine, fine, fine}, Run{fine, fine, fine}, Run{fine, stuck}, "step 1 (kill s2): Holdfast did not recover, unlike Consul and the release: no write"},
		{"none recovers", kills, Run{fine, stuck}, Run{fine, stuck}, Run{fine, stuck}, ""},
		{"the release was stuck earlier", kills, Run{fine, fine, stuck}, Run{fine, stuck}, Run{fine, fine, stuck}, ""},
		{"only the release keeps the lock", kills, Run{fine, unlocked, fine}, Run{fine, fine, fine}, Run{fine, unlocked, fine}, "step 1 (kill s2): the application lost its lock, unlike the release"},
		{"a new remedy is documented", "seed: wipe s1 without peers", Run{fine, fine}, Run{fine, fine}, Run{fine, remedied}, ""},
		{"the release does not start", kills, Run{fine, fine, fine}, Run{stuck}, Run{fine, fine, fine}, "the release did not form a cluster, so nothing was compared with it"},
	} {
		var want []string
		if c.want != "" {
			want = []string{c.want}
		}
		references := []Reference{{"Consul", c.consul}, {"the release", c.release}}
		if diff := cmp.Diff(want, Judge(mustParse(t, c.sequence), references, c.holdfast)); diff != "" {
			t.Errorf("%s: %s", c.name, diff)
		}
	}
}
