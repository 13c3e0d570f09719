// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agent

import (
	"io/fs"
	"slices"
	"testing"
	"testing/fstest"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

// TestIOTimeout gives the devices of two file systems one NVMe controller, in a sysfs of its own.
func TestIOTimeout(t *testing.T) {
	a := newAgent(Options{Dir: t.TempDir(), Logger: hclog.NewNullLogger()})
	spec := twoStores()
	spec.Stores, spec.SideDisk = []agentapi.StoreSpec{{Path: t.TempDir()}}, &agentapi.SideDisk{Path: "/proc"}
	spec.WALFailover.Mode = "disabled"
	sys := fstest.MapFS{}
	a.sup, a.mu.spec, a.sys = &fakeSupervisor{}, spec, sys

	st := a.Status(t.Context())
	setTimeout := func(milliseconds string) {
		for number, name := range map[string]string{st.Stores[0].MajMin: "nvme0n2", st.Side.MajMin: "nvme0n3"} {
			dir := "devices/pci0000:00/nvme/nvme0/" + name
			sys["dev/block/"+number] = &fstest.MapFile{Mode: fs.ModeSymlink, Data: []byte("../../" + dir)}
			sys[dir+"/device/transport"] = &fstest.MapFile{Data: []byte("pcie\n")}
			sys[dir+"/queue/io_timeout"] = &fstest.MapFile{Data: []byte(milliseconds + "\n")}
		}
	}
	reported := func() bool {
		return slices.ContainsFunc(a.Status(t.Context()).Problems, func(p agentapi.Problem) bool {
			return health.KindOf(p.Kind) == health.IOTimeout && p.Beside
		})
	}
	setTimeout("240000")
	if reported() {
		t.Error("the timeout is reported without failover")
	}
	spec.WALFailover.Mode = options.SideDisk
	if !reported() {
		t.Error("the timeout is not reported")
	}
	setTimeout("4294967288")
	if reported() {
		t.Error("the timeout is still reported after it was raised")
	}
}
