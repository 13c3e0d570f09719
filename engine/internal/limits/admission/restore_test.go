// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package admission

import (
	"errors"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

func TestCheckRestore(t *testing.T) {
	for name, tc := range map[string]struct {
		restore             Restore
		used, quota, memory int64
		refused             bool
	}{
		"no quota":                        {restore: Restore{Bytes: 9000}},
		"it fits":                         {restore: Restore{Bytes: 1600}, used: 1600, quota: 1600, memory: 3000},
		"its own":                         {restore: Restore{Bytes: 2000, Own: true}, used: 1000, quota: 1600, memory: 4000},
		"its own, without the memory":     {restore: Restore{Bytes: 2000, Own: true}, used: 1001, quota: 1600, memory: 4000, refused: true},
		"its own, with the default quota": {restore: Restore{Bytes: 1984 << 20, Own: true}, used: 1984 << 20, quota: 1920 << 20, memory: 4096 << 20},
		"its own, from larger servers":    {restore: Restore{Bytes: 2001, Own: true}, quota: 1600, memory: 4000, refused: true},
		"a false quota in the snapshot":   {restore: Restore{Bytes: 3900, SourceQuota: 1}, quota: 1600, memory: 4000, refused: true},
		"from an equal cluster":           {restore: Restore{Bytes: 2000, SourceQuota: 1601}, quota: 1600, memory: 4000},
		"from a larger cluster":           {restore: Restore{Bytes: 2000, SourceQuota: 3200}, quota: 1600, memory: 4000, refused: true},
		"unknown source, slightly above":  {restore: Restore{Bytes: 1700}, quota: 1600, memory: 4000},
		"unknown source, far above":       {restore: Restore{Bytes: 1701}, quota: 1600, memory: 4000, refused: true},
	} {
		err := CheckRestore(tc.restore, api.DataUsage{Bytes: tc.used, QuotaBytes: tc.quota}, tc.memory)
		if errors.Is(err, ErrQuota) != tc.refused {
			t.Errorf("%s: %v", name, err)
		}
	}
}
