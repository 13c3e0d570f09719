// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package hostinfo

import (
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/agenthttp"
)

// describeSystem fills in the memory, the processors and the kernel, and passes every error to record.
func describeSystem(out *agenthttp.Host, now time.Time, record func(error)) {
	proc, err := procfs.NewDefaultFS()
	record(err)
	if err == nil {
		mem, err := proc.Meminfo()
		record(err)
		bytes := func(b *uint64) uint64 {
			if b == nil {
				return 0
			}
			return *b
		}
		m := &out.Memory
		m.Total, m.Available, m.Free = bytes(mem.MemTotalBytes), bytes(mem.MemAvailableBytes), bytes(mem.MemFreeBytes)
		m.Used, m.UsedPercent = used(m.Total, m.Available)
		cpus, err := proc.CPUInfo()
		record(err)
		for i := range cpus {
			c := &cpus[i]
			out.CPU = append(out.CPU, agenthttp.CPU{CPU: c.Processor, VendorID: c.VendorID, ModelName: c.ModelName, Cores: c.CPUCores, MHz: c.CPUMHz})
		}
		stat, err := proc.Stat()
		record(err)
		out.Host.BootTime = stat.BootTime
		out.Host.Uptime, _ = used(uint64(now.Unix()), stat.BootTime)
	}
	var kernel unix.Utsname
	record(unix.Uname(&kernel))
	out.Host.KernelVersion, out.Host.KernelArch = unix.ByteSliceToString(kernel.Release[:]), unix.ByteSliceToString(kernel.Machine[:])
}
