// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package spec_test

import (
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
)

func TestPoolKeyIsReserved(t *testing.T) {
	for pool, want := range map[*spec.Pool]int{nil: 1, {Name: "web"}: 0} {
		d := spec.Cluster{Pool: pool}
		d.Options.NodeMeta = map[string]string{platform.PoolKey: "web"}
		if got := spec.Warnings(d); len(got) != want {
			t.Errorf("with the pool %v: %v", pool, got)
		}
	}
}
