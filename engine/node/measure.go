// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/telemetry"
)

// measureEvery is how old a gauge of the failover log may be.
const measureEvery = time.Second

// measure sets the gauges of every store's disk and failover log, of backups, and those of
// the certificates (seconds since 1970, as CockroachDB's), until stop is closed.
// It reads memory alone, so it goes on while every disk hangs.
func (n *Node) measure(stop <-chan struct{}) {
	tick := time.NewTicker(measureEvery)
	defer tick.Stop()
	told := reminders{}
	for {
		n.remind(told, time.Now())
		n.backups.measure()
		n.compare(time.Now())
		for _, p := range n.ordered {
			p.logs.Measure(p.compactor.Full() != nil)
			p.stats.hash.set(p.hashes.status())
		}
		if n.cfg.Security != nil {
			for name, at := range n.cfg.Security.Expirations() {
				telemetry.Process().Gauge("security.certificate.expiration." + name).Set(float64(at.Unix()))
			}
		}
		select {
		case <-tick.C:
		case <-stop:
			return
		}
	}
}
