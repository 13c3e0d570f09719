// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package diskspeed

import (
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/internal/nodedir"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/layout/rate"
)

// ratesRecord is rates.json.
type ratesRecord struct {
	Format int        `json:"format"`
	At     time.Time  `json:"at"`
	Data   []measured `json:"data"` // in the order of the stores
	Side   measured   `json:"side"`
}

var ratesFile = nodedir.NewRecord(nodedir.RatesFile, func(r *ratesRecord) *int { return &r.Format })

// measured is the result for one disk.
type measured struct {
	agentapi.DiskRate
	Device deviceID `json:"device"`
}

// deviceID identifies a device across reboots, which can change its number and name. It uses the file system's UUID or,
// if that is unknown, the device's name and size.
type deviceID struct {
	UUID  string `json:"uuid,omitempty"`
	Name  string `json:"name"`
	Bytes uint64 `json:"bytes"`
}

func (d deviceID) same(o deviceID) bool {
	if d.UUID != "" || o.UUID != "" {
		return d.UUID == o.UUID
	}
	return d == o
}

// rated is a directory to measure, and its device.
type rated struct {
	path   string
	device deviceID
}

// of returns the recorded measurements for the given devices, with their current paths. It returns nil if any device
// has not been measured.
func (r *ratesRecord) of(data []rated, side rated) *ratesRecord {
	if r == nil || !r.Side.Device.same(side.device) {
		return nil
	}
	got := &ratesRecord{Format: r.Format, At: r.At, Side: r.Side}
	got.Side.Path = side.path
	for _, d := range data {
		known := false
		for _, m := range r.Data {
			if known = m.Device.same(d.device); known {
				m.Path = d.path
				got.Data = append(got.Data, m)
				break
			}
		}
		if !known {
			return nil
		}
	}
	return got
}

// rates converts the record for the status.
func (r *ratesRecord) rates() *agentapi.Rates {
	out := &agentapi.Rates{At: r.At, Side: r.Side.DiskRate, Enough: true}
	for _, m := range r.Data {
		out.Data = append(out.Data, m.DiskRate)
		v := rate.Judge(rateOf(m.DiskRate), rateOf(r.Side.DiskRate))
		if out.Verdict == "" || out.Enough && !v.Enough {
			out.Verdict = v.Why
		}
		out.Enough = out.Enough && v.Enough
	}
	return out
}

func rateOf(d agentapi.DiskRate) rate.Rate {
	return rate.Rate{IOPS: d.IOPS, Bandwidth: d.BandwidthBytes}
}

func sameRecord(a, b *ratesRecord) bool {
	if b == nil || a.Side != b.Side || len(a.Data) != len(b.Data) {
		return false
	}
	for i := range a.Data {
		if a.Data[i] != b.Data[i] {
			return false
		}
	}
	return true
}

// best combines the better values of two measurements of the same disks.
func (r *ratesRecord) best(o *ratesRecord) *ratesRecord {
	better := func(x, y measured) measured {
		x.IOPS, x.BandwidthBytes = max(x.IOPS, y.IOPS), max(x.BandwidthBytes, y.BandwidthBytes)
		return x
	}
	got := &ratesRecord{Format: r.Format, At: r.At, Side: better(r.Side, o.Side)}
	for i := range r.Data {
		got.Data = append(got.Data, better(r.Data[i], o.Data[i]))
	}
	return got
}
