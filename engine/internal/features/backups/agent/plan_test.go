// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agent

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/backup"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/backup/destination"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
)

var noon = time.Date(2026, 12, 22, 12, 0, 0, 0, time.UTC)

// begun returns archives with the given ages in hours.
func begun(hours ...float64) (all []Archive) {
	for _, h := range hours {
		at := noon.Add(-time.Duration(h * float64(time.Hour)))
		all = append(all, Archive{Name: backup.Name("c-1-", at), Begun: at})
	}
	return all
}

func TestDue(t *testing.T) {
	for _, tc := range []struct {
		name string
		all  []Archive
		in   time.Duration // negative: it is overdue
	}{
		{"an hour after the newest", begun(0.25, 1, 3), 45 * time.Minute},
		{"overdue after a long time without a leader", begun(5, 6), -4 * time.Hour},
		{"a clock that is a little ahead", begun(-0.05, 1), 63 * time.Minute},
		{"an archive dated in the future is ignored", begun(-200, 2), -time.Hour},
	} {
		if got := due(tc.all, time.Hour, noon).Sub(noon); got != tc.in {
			t.Errorf("%s: due in %v, want %v", tc.name, got, tc.in)
		}
	}
	for _, none := range [][]Archive{nil, begun(-200)} {
		if at := due(none, time.Hour, noon); at.After(noon) {
			t.Errorf("the first one is due at %v", at)
		}
	}
}

func TestExpired(t *testing.T) {
	for _, tc := range []struct {
		name  string
		all   []Archive
		count int
		age   time.Duration
		good  int // index of the archive that is known to be intact
		want  int // number of expired archives
	}{
		{"beyond the count", begun(1, 2, 3, 4), 3, 0, 0, 1},
		{"fewer than the count", begun(1, 2), 3, 0, 0, 0},
		{"young ones stay beyond the count", begun(1, 2, 3, 4, 5), 1, 3 * time.Hour, 0, 3},
		{"old ones stay within the count", begun(100, 200, 300), 3, time.Hour, 0, 0},
		{"archives dated in the future neither expire nor count", begun(-300, -200, 1, 2), 1, 0, 2, 1},
		{"never the last good one", begun(1, 2, 3), 1, 0, 2, 1},
		{"not because the clock jumped ahead", begun(0, 1, 9000, 9001, 9002), 1, 24 * time.Hour, 0, 0},
		{"nothing", nil, 1, 0, 0, 0},
	} {
		good := ""
		if len(tc.all) > 0 {
			good = tc.all[tc.good].Name
		}
		got := expired(tc.all, options.Backup{Interval: "1h", RetainCount: tc.count, RetainAge: tc.age.String()}, good, noon)
		if len(got) != tc.want {
			t.Errorf("%s: %d expired, want %d: %v", tc.name, len(got), tc.want, got)
		}
		for _, k := range got {
			if k.Name == good {
				t.Errorf("%s: the last good archive expired", tc.name)
			}
		}
	}
}

func TestPartialListingExpiresNothingMore(t *testing.T) {
	all, o := begun(-30, 0, 1, 2, 9, 10, 11, 12), options.Backup{Interval: "1h", RetainCount: 2, RetainAge: "5h"}
	complete := expired(all, o, all[1].Name, noon)
	for hidden := range 1 << len(all) {
		var listed []Archive
		for i, k := range all {
			if hidden&(1<<i) == 0 {
				listed = append(listed, k)
			}
		}
		for _, k := range expired(listed, o, all[1].Name, noon) {
			if !slices.Contains(complete, k) {
				t.Fatalf("%s expires only if the listing is %v", k.Name, listed)
			}
		}
	}
}

// Unrelated files are not counted as archives, and are therefore never deleted.
func TestArchives(t *testing.T) {
	prefix := backup.NamePrefix("orders", "6f2d1c9e-7a53-4c1e-9a55-0f5b3d1c2e4f")
	mine := backup.Name(prefix, noon)
	if want := "orders-6f2d1c9e-20261222T120000Z.snap"; mine != want {
		t.Fatalf("name = %s, want %s as documented", mine, want)
	}
	var files []destination.File
	for _, name := range []string{
		mine, backup.Name(prefix, noon.Add(time.Hour)), mine + ".partial-17", strings.TrimSuffix(mine, ".snap"),
		"orders-6f2d1c9e-before-the-upgrade.snap", "orders-eu-6f2d1c9e-20261222T120000Z.snap", "orders-00000000-20261222T120000Z.snap",
	} {
		files = append(files, destination.File{Name: name, Size: 7})
	}
	all := archives(files, prefix)
	if len(all) != 2 || all[1].Name != mine || all[1].Size != 7 || !all[0].Begun.Equal(noon.Add(time.Hour)) {
		t.Errorf("%+v", all)
	}
}

func TestPause(t *testing.T) {
	for n, want := range map[int]time.Duration{1: time.Minute, 2: 2 * time.Minute, 4: 8 * time.Minute, 7: time.Hour, 1000: time.Hour} {
		if got := pause(n, 24*time.Hour); got != want {
			t.Errorf("after %d failures %v, want %v", n, got, want)
		}
	}
	if got := pause(9, 10*time.Minute); got != 10*time.Minute {
		t.Errorf("longer than the interval: %v", got)
	}
}
