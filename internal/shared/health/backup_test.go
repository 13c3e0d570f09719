// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package health

import (
	"slices"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

func TestServersThatListDifferentBackups(t *testing.T) {
	at := func(minute int) time.Time { return noon.Add(time.Duration(minute) * time.Minute) }
	last := func(minute int) *api.BackupFile { return &api.BackupFile{At: at(minute)} }
	// The backups start at minutes 0 and 60, and take 10 minutes each.
	leader := api.Backup{Last: last(60), ListedAt: at(70), Seen: &[]api.SeenBackup{{At: at(0), SeenAt: at(10)}, {At: at(60), SeenAt: at(70)}}}
	pruned := leader
	pruned.Last = last(0)
	relisted := leader
	relisted.ListedAt = at(75)
	for name, tc := range map[string]struct {
		leader, follower api.Backup
		reported         bool
	}{
		"both see the same":               {leader, api.Backup{Last: last(60), ListedAt: at(80)}, false},
		"the name has only whole seconds": {leader, api.Backup{Last: &api.BackupFile{At: at(60).Add(-999 * time.Millisecond)}, ListedAt: at(80)}, false},
		"listed during the backup":        {leader, api.Backup{Last: last(0), ListedAt: at(69)}, false},
		"listed from a cache":             {leader, api.Backup{Last: last(0), ListedAt: at(71)}, false},
		"the newest is missing":           {leader, api.Backup{Last: last(0), ListedAt: at(72)}, true},
		"all are missing":                 {leader, api.Backup{ListedAt: at(69)}, true},
		"the newest was deleted":          {pruned, api.Backup{Last: last(0), ListedAt: at(80)}, false},
		"only one has noticed a deletion": {leader, api.Backup{Last: last(0), ListedAt: at(74), LostAt: at(74)}, false},
		"the other listed from a cache":   {relisted, api.Backup{Last: last(0), ListedAt: at(74), LostAt: at(74)}, false},
		"the other still has it":          {relisted, api.Backup{Last: last(0), ListedAt: at(78), LostAt: at(73)}, true},
		"another destination":             {leader, api.Backup{Destination: "s3://next", ListedAt: at(80)}, false},
		"a failure has its own finding":   {leader, api.Backup{Error: "denied", ListedAt: at(80)}, false},
		"no listing is reported":          {leader, api.Backup{}, false},
	} {
		nodes := []Node{
			{Name: "a", Engine: Running, Report: &api.NodeStores{Backup: &tc.leader}},
			{Name: "b", Engine: Running, Report: &api.NodeStores{Backup: &tc.follower}},
		}
		var about []string
		for _, f := range Judge(nodes, at(80)).Findings {
			if f.Remedy == RemedyBackupMissing {
				about = append(about, f.Node)
			}
		}
		if slices.Equal(about, []string{"b"}) != tc.reported || !tc.reported && about != nil {
			t.Errorf("%s: the finding is about %v", name, about)
		}
	}
}
