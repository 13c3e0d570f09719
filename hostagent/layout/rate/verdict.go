// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package rate

import "fmt"

// Share is the fraction of the data disk's rates that a side disk must reach.
const Share = 0.1

// Verdict is the result of comparing a side disk with a data disk.
type Verdict struct {
	Data Rate `json:"data"`
	Side Rate `json:"side"`
	// Enough reports whether the side disk reaches Share of both rates.
	Enough bool   `json:"enough"`
	Why    string `json:"why"`
}

// Judge compares a side disk with the data disk whose log fails over to it.
func Judge(data, side Rate) Verdict {
	v := Verdict{Data: data, Side: side}
	iops, bandwidth := side.IOPS >= Share*data.IOPS, side.Bandwidth >= Share*data.Bandwidth
	v.Enough = iops && bandwidth
	switch {
	case v.Enough:
		v.Why = fmt.Sprintf("the side disk sustains %.0f writes and %s per second, the data disk %.0f and %s: a tenth is enough", side.IOPS, mb(side), data.IOPS, mb(data))
	case !iops:
		v.Why = fmt.Sprintf("the side disk sustains %.0f writes per second, the data disk %.0f: after a failover, the log would run at less than a tenth of its speed", side.IOPS, data.IOPS)
	default:
		v.Why = fmt.Sprintf("the side disk sustains %s per second, the data disk %s: after a failover, the log would run at less than a tenth of its speed", mb(side), mb(data))
	}
	return v
}

func mb(r Rate) string { return fmt.Sprintf("%.1f MB", r.Bandwidth/1e6) }
