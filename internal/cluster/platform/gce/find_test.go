// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model/modeltest"
	"github.com/holdfastdb/terraform-provider-holdfast/test/gcefake/emulator"
)

func TestFindDuringChangeOfDiskType(t *testing.T) {
	c := newCloud(t, emulator.Config{})
	nodes := []string{"b", "c", "a"}
	for i, kind := range []string{"ssd", "", "pd-ssd"} {
		p := c.open(func(cfg *Config) { cfg.SideDisk.Type = kind })
		c.ensure(p, modeltest.Cluster(nodes[:i+1]...))
		found, err := p.Find(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if got := found.Machines.SideDisk.Type; got != kind {
			t.Errorf("the type is %q, want %q", got, kind)
		}
	}
}
