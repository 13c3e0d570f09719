// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package live

import (
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/telemetry"
)

// Status is what /_status/stores says, nil where nothing is backed up.
func (bs *Backups) Status() *api.Backup {
	now := bs.now.Load()
	if now == nil {
		return nil
	}
	o, is := now.options, now.agent.Status()
	out := &api.Backup{Destination: o.Destination, Interval: o.Interval, CredentialsFile: o.CredentialsFile, Count: is.Count, NextAt: is.Next, RunningSince: is.Running}
	if is.Last != nil {
		out.Last = &api.BackupFile{Name: is.Last.Name, At: is.Last.Begun, SizeBytes: is.Last.Size}
	}
	if is.Failure != nil {
		out.Error, out.FailedAt = is.Failure.Error(), is.FailedAt
	}
	return out
}

// Problem returns why the last scheduled backup failed, or nil.
func (bs *Backups) Problem() *api.Problem {
	b := bs.Status()
	if b == nil || b.Error == "" {
		return nil
	}
	last := "there is none at " + b.Destination
	if b.Last != nil {
		last = "the last one is of " + b.Last.At.UTC().Format(time.RFC3339)
	}
	return &api.Problem{
		What: "the cluster is not backed up", Why: b.Error + " (" + last + ")",
		Next: "Mend the destination or this node's credentials for it: the node tries again by itself",
	}
}

// Measure sets the gauges of backups, from memory. They go to 0 once there are no backups any more: a metric that stands
// still would have them missed.
func (bs *Backups) Measure() {
	is := bs.Status()
	if is == nil {
		if !bs.shown {
			return
		}
		is = &api.Backup{}
	}
	bs.shown = true
	every, _ := time.ParseDuration(is.Interval) // valid, or none
	var begun, size float64
	if is.Last != nil {
		begun, size = float64(is.Last.At.Unix()), float64(is.Last.SizeBytes)
	}
	telemetry.Process().Gauge("backup.failing").SetBool(is.Error != "")
	for name, v := range map[string]float64{
		"backup.interval": every.Seconds(), "backup.count": float64(is.Count),
		"backup.last.time": begun, "backup.last.size": size,
	} {
		telemetry.Process().Gauge(name).Set(v)
	}
}
