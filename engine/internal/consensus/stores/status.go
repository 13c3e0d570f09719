// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package stores

import "github.com/holdfastdb/terraform-provider-holdfast/engine/api"

// Size returns the disk's capacity and free space as they were last polled.
func (l *Log) Size() (total, free int64) {
	size := l.store.size.Load()
	return size.total, size.free
}

// Report returns the status of the store, without its partition. It reads memory only.
func (l *Log) Report() api.Store {
	s := l.store
	total, free := l.Size()
	return api.Store{
		ID: s.id.StoreID, Path: s.cfg.Path, Mountpoint: s.mount.Point, Device: s.mount.Device(), MajMin: s.majMin(),
		SizeBytes: total, FreeBytes: free, Attrs: append([]string{}, s.cfg.Attrs...),
		ConfiguredBackend: l.set.cfg.LogStore.Backend, EffectiveBackend: string(*l.backend.Load()), Failover: l.failoverStatus(),
	}
}

// Problem returns why a requested conversion failed, or nil.
func (l *Log) Problem() *api.Problem { return l.unconverted }

// failoverStatus returns the log's part of /_status/stores.
func (l *Log) failoverStatus() api.Failover {
	s := l.Status()
	f := api.Failover{
		Mode: l.set.cfg.Failover.Mode, Active: s.Active, Sides: []api.Side{}, Off: s.Off,
		SwitchCount: s.Switches, HedgeCount: s.Hedges,
		PrimaryDurationNS: s.Primary.Nanoseconds(), SecondaryDurationNS: s.Secondary.Nanoseconds(),
		HedgeNS: s.Hedge.Nanoseconds(), Replayed: s.Replayed, Pending: s.Pending, PendingBytes: int64(s.Bytes), HungNS: s.Hung.Nanoseconds(),
		PrimaryError: s.PrimaryErr, Outlasting: s.Outlasting,
	}
	if !s.LastSwitch.IsZero() {
		f.LastSwitch = &api.Switch{At: s.LastSwitch, Reason: s.LastReason}
	}
	for _, of := range s.Sides {
		f.Sides = append(f.Sides, api.Side{
			Path: of.Path, Healthy: of.Healthy, Armed: of.Armed, JournalBytes: s.Budget.Used, BudgetBytes: s.Budget.Bytes,
			Alarm: s.Budget.Alarm, TimeLeftNS: s.Budget.TimeLeft.Nanoseconds(), Error: of.Err,
		})
	}
	if l.side == nil || len(f.Sides) == 0 {
		return f
	}
	f.Sides[0].Device, f.Sides[0].FreeBytes = l.side.mount.Load().Device(), l.side.size.Load().free
	return f
}
