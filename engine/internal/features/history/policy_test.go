// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package history

import (
	"math"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/formatlevel"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

const mb = 1 << 20

func TestConfigOfSettings(t *testing.T) {
	on := config{enabled: true, maxBytes: 256 * mb, retention: 24 * time.Hour}
	for name, c := range map[string]struct {
		settings kv.Settings
		want     config
	}{
		"new":          {kv.Settings{Founded: formatlevel.V14}, on},
		"unconverted":  {kv.Settings{Founded: formatlevel.V13}, config{}},
		"switched on":  {kv.Settings{Set: map[string]string{settings.History: "true"}}, on},
		"switched off": {kv.Settings{Founded: formatlevel.V14, Set: map[string]string{settings.History: "false"}}, config{}},
	} {
		if d := cmp.Diff(c.want, configOf(c.settings), cmp.AllowUnexported(config{})); d != "" {
			t.Errorf("%s: %s", name, d)
		}
	}
}

func TestPolicyLeavesRoomForData(t *testing.T) {
	quota := func(used int64) api.DataUsage { return api.DataUsage{Bytes: used * mb, QuotaBytes: 2048 * mb} }
	for name, c := range map[string]struct {
		has            resources
		maxBytes, room int64
	}{
		"no quota":                    {resources{partitions: 1}, 256 * mb, math.MaxInt64},
		"an empty cluster":            {resources{partitions: 1, data: quota(0)}, 256 * mb, 2016 * mb},
		"keys do not change it":       {resources{partitions: 1, data: quota(2000), keys: 2000 * mb}, 256 * mb, 2016 * mb},
		"a large catalog":             {resources{partitions: 1, data: quota(1000)}, 256 * mb, 1024 * mb},
		"others have filled it":       {resources{partitions: 2, data: quota(2100)}, 256 * mb, 0},
		"partitions share it":         {resources{partitions: 4, data: quota(0)}, 128 * mb, 480 * mb},
		"a filling disk":              {resources{partitions: 1, spare: 100 * mb, history: 100 * mb}, 64 * mb, math.MaxInt64},
		"it has filled the disk":      {resources{partitions: 1, spare: -190 * mb, history: 100 * mb}, 2 * mb, math.MaxInt64},
		"it holds the deleted keys":   {resources{partitions: 1, spare: -300 * mb, history: 100 * mb, capacity: 20 * mb}, 16 * mb, math.MaxInt64},
		"the disk is full without it": {resources{partitions: 1, spare: -300 * mb, history: 100 * mb}, 256 * mb, math.MaxInt64},
	} {
		if got := (config{enabled: true, maxBytes: 256 * mb}).policy(c.has); got.MaxBytes != c.maxBytes || got.Room != c.room {
			t.Errorf("%s: %+v", name, got)
		}
	}
}
