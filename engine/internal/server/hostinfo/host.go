// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package hostinfo collects the facts about this machine that /v1/agent/host reports: its memory, processors, kernel and
// disk. What cannot be read is listed among the errors of the result.
package hostinfo

import (
	"os"
	"runtime"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/agenthttp"
)

// Describe returns the facts about this machine, with a directory and the size of its disk.
func Describe(path string, total, free int64) agenthttp.Host {
	now := time.Now()
	out := agenthttp.Host{CollectionTime: now.UnixNano()}
	record := func(err error) {
		if err != nil {
			out.Errors = append(out.Errors, err.Error())
		}
	}
	describeSystem(&out, now, record)
	var err error
	out.Host.Hostname, err = os.Hostname()
	record(err)
	out.Host.OS = runtime.GOOS
	d := &out.Disk
	d.Path, d.Total, d.Free = path, uint64(max(total, 0)), uint64(max(free, 0))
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
