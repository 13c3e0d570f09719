// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package health

import (
	"strings"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// Alerts select findings by kind and variant, so one fault must not hide the finding of another.
func TestVariants(t *testing.T) {
	waits := func(state string) func(cluster) {
		return func(c cluster) {
			*c.partition("b", 0) = api.Partition{Name: "default", State: state, Waiting: "why", LastContactMS: -1}
		}
	}
	side := func(s api.Side) func(cluster) {
		return func(c cluster) { c.log("b").Sides[0], c.log("b").Outlasting = s, true }
	}
	verified := func(v api.Verification) func(cluster) {
		return func(c cluster) { c["b"].Report.Stores[0].Verification = &v }
	}
	for name, tc := range map[string]struct {
		fault func(cluster)
		want  string
	}{
		"raft has not started":               {waits("Waiting"), "joining/unready"},
		"a joining server serves":            {waits("Follower"), "joining/"},
		"a slow side disk is almost full":    {side(api.Side{Armed: true, Alarm: true}), "side_disk_full/ side_disk_unhealthy/"},
		"a slow side disk fills":             {side(api.Side{Armed: true, TimeLeftNS: int64(time.Minute)}), "side_disk_full/running_out side_disk_unhealthy/"},
		"a side disk is between late writes": {side(api.Side{Armed: true, Healthy: true, Late: true}), "side_disk_unhealthy/"},
		"an unarmed side disk is full":       {side(api.Side{Alarm: true}), "side_disk_full/ failover_off/bad_side"},
		"a full side disk lacks space":       {side(api.Side{Armed: true, Healthy: true, Alarm: true, ShortOfSpace: true}), "side_disk_full/"},
		"both checksums fail":                {verified(api.Verification{ReadChecksumFailures: 1, WriteChecksumFailures: 1}), "log_corrupt/ log_corrupt/received"},
		"the file is repaired":               {verified(api.Verification{ReadChecksumFailures: 1, WriteChecksumFailures: 1, RepairedFailures: 1}), "log_corrupt/received"},
	} {
		c := newCluster()
		tc.fault(c)
		var found []string
		for _, f := range c.judge().Findings {
			found = append(found, string(f.Kind)+"/"+string(f.Variant))
		}
		if got := strings.Join(found, " "); got != tc.want {
			t.Errorf("%s: got %q, want %q", name, got, tc.want)
		}
	}
}
