// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package frontend

import (
	"os"
	"runtime"
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/httpapi"
)

// Host describes this machine, with a directory and the size of its disk.
func Host(path string, total, free int64) httpapi.Host {
	now := time.Now()
	out := httpapi.Host{CollectionTime: now.UnixNano()}
	record := func(err error) {
		if err != nil {
			out.Errors = append(out.Errors, err.Error())
		}
	}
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
			out.CPU = append(out.CPU, httpapi.CPU{CPU: c.Processor, VendorID: c.VendorID, ModelName: c.ModelName, Cores: c.CPUCores, MHz: c.CPUMHz})
		}
		stat, err := proc.Stat()
		record(err)
		out.Host.BootTime = stat.BootTime
		out.Host.Uptime, _ = used(uint64(now.Unix()), stat.BootTime) //nolint:gosec // after 1970
	}
	out.Host.Hostname, err = os.Hostname()
	record(err)
	out.Host.OS = runtime.GOOS
	var kernel unix.Utsname
	record(unix.Uname(&kernel))
	out.Host.KernelVersion, out.Host.KernelArch = unix.ByteSliceToString(kernel.Release[:]), unix.ByteSliceToString(kernel.Machine[:])
	d := &out.Disk
	d.Path, d.Total, d.Free = path, uint64(max(total, 0)), uint64(max(free, 0)) //nolint:gosec // not below 0
	d.Used, d.UsedPercent = used(d.Total, d.Free)
	return out
}

// used returns the used part of total, as an amount and as a percentage.
func used(total, free uint64) (uint64, float64) {
	if total <= free {
		return 0, 0
	}
	return total - free, 100 * float64(total-free) / float64(total)
}
