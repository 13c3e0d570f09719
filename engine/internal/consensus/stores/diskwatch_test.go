// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package stores

import (
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
)

func TestHeadroom(t *testing.T) {
	const gib = 1 << 30
	for _, tc := range []struct {
		size diskSize
		mode string
		want int64
	}{
		{diskSize{40 * gib, 30 * gib}, options.SideDisk, 28 * gib},
		{diskSize{gib, gib}, options.SideDisk, gib - minReserve},
		{diskSize{40 * gib, 30 * gib}, options.AmongStores, 10 * gib},
		{diskSize{40 * gib, 10 * gib}, options.AmongStores, -10 * gib},
	} {
		if got := headroom(tc.size, tc.mode); got != tc.want {
			t.Errorf("headroom(%v, %s) = %d, want %d", tc.size, tc.mode, got, tc.want)
		}
	}
}
