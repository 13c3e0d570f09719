// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package stores

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/failover"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

func TestLimitsOf(t *testing.T) {
	with := func(mode string, env time.Duration) map[string]string {
		c := Options{Failover: Failover{Mode: mode}, MaxSyncDefault: env}
		return c.defaults()
	}
	for name, tc := range map[string]struct {
		set, defaults map[string]string
		want          limits
		off           bool
	}{
		"nobody set anything":  {nil, with(options.SideDisk, 0), limits{100 * time.Millisecond, 40 * time.Second, failover.HedgeAuto, time.Minute}, false},
		"without failover":     {nil, with(options.Disabled, 0), limits{100 * time.Millisecond, 20 * time.Second, failover.HedgeAuto, time.Minute}, false},
		"from the environment": {nil, with(options.SideDisk, time.Minute), limits{100 * time.Millisecond, time.Minute, failover.HedgeAuto, time.Minute}, false},
		"a setting goes before the environment": {map[string]string{settings.MaxSyncDuration: "30s"}, with(options.SideDisk, time.Minute),
			limits{100 * time.Millisecond, 30 * time.Second, failover.HedgeAuto, time.Minute}, false},
		"both disks at once": {map[string]string{settings.Hedge: "0s"}, with(options.SideDisk, 0),
			limits{100 * time.Millisecond, 40 * time.Second, failover.HedgeAtOnce, time.Minute}, false},
		"a hedge of one's own": {map[string]string{settings.Hedge: "3ms"}, with(options.SideDisk, 0),
			limits{100 * time.Millisecond, 40 * time.Second, 3 * time.Millisecond, time.Minute}, false},
		"turned off": {map[string]string{settings.UnhealthyOpThreshold: "41s"}, with(options.SideDisk, 0), limits{41 * time.Second, 40 * time.Second, failover.HedgeAuto, time.Minute}, true},
		"a cache of another version": {map[string]string{settings.MaxSyncDuration: "never", "storage.unknown": "1"}, with(options.SideDisk, 0),
			limits{100 * time.Millisecond, 40 * time.Second, failover.HedgeAuto, time.Minute}, false},
	} {
		t.Run(name, func(t *testing.T) {
			got := limitsOf(tc.set, tc.defaults)
			if d := cmp.Diff(tc.want, got, cmp.AllowUnexported(limits{})); d != "" {
				t.Error(d)
			}
			if got.off() != tc.off {
				t.Errorf("off: %v", got.off())
			}
		})
	}
}
