// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package migrate

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cli/consuldata"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

func TestAutopilotChanges(t *testing.T) {
	from := api.Autopilot{LastContactThreshold: "200ms", MaxTrailingLogs: 250, ServerStabilizationTime: "10s"}
	for _, tc := range []struct {
		name string
		set  []string
		want map[string]*string
		kept int
	}{
		{"a new cluster", nil, map[string]*string{settings.CleanupDeadServers: new("false"), settings.LastContactThreshold: new("200ms"), settings.MaxTrailingLogs: new("250")}, 0},
		{"explicit settings", []string{settings.CleanupDeadServers, settings.MaxTrailingLogs}, map[string]*string{settings.LastContactThreshold: new("200ms")}, 2},
	} {
		got, kept := autopilotChanges(from, api.Settings{Settings: kv.DefaultSettings(false), Set: tc.set})
		if diff := cmp.Diff(tc.want, got); diff != "" || len(kept) != tc.kept {
			t.Errorf("%s: kept %q; changes (-want +got):\n%s", tc.name, kept, diff)
		}
	}
}

func TestUncopiedAutopilotIsReported(t *testing.T) {
	for _, tc := range []struct {
		from, to Product
		notes    int
	}{{Consul, Holdfast, 0}, {File, Holdfast, 1}, {Holdfast, Consul, 1}, {Holdfast, Holdfast, 1}} {
		r := &runner{source: FromSnapshot(nil, &consuldata.Snapshot{}), from: Info{Product: tc.from}, to: Info{Product: tc.to}, lastKeys: &keyPass{}, report: &Report{}}
		if r.describe(&findings{}, &objectPlan{}, &migrateproto.Tables{}); len(r.report.NotCopied) != tc.notes {
			t.Errorf("from %s to %s: not copied: %q", tc.from, tc.to, r.report.NotCopied)
		}
	}
}
