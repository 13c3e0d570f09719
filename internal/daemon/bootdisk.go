// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package daemon

import (
	"context"
	"sync/atomic"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/memlock"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/resident"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/telemetry"
)

// stayResident makes the engine independent of the boot disk until ctx is done. It returns the problems that keep the engine
// dependent on that disk.
func stayResident(ctx context.Context, log hclog.Logger) []api.Problem {
	resident.Keep(ctx)
	r := memlock.Program()
	telemetry.Process().Gauge("process.unlocked_bytes").Set(float64(r.Unlocked))
	if p := r.Problem("engine"); p != nil {
		log.Warn(p.What, "why", p.Why, "next", p.Next)
		return []api.Problem{*p}
	}
	log.Debug("the program is in memory", "locked_kib", r.Locked>>10, "copied_kib", r.Copied>>10)
	return nil
}

// logStallPolicy decides whether an engine continues when a log file is stalled. The boot disks of all servers may stall
// together, and an engine that exits cannot start again, so it continues unless the operator has asked for the exit.
type logStallPolicy struct {
	explicit bool                      // the environment sets the limit
	server   atomic.Pointer[node.Node] // nil during startup and on a client node
}

func newLogStallPolicy(getenv func(string) string) *logStallPolicy {
	return &logStallPolicy{explicit: getenv(logMaxSyncVariable) != ""}
}

func (p *logStallPolicy) tolerate() bool {
	n := p.server.Load()
	return !p.explicit && (n == nil || n.Settings().Settings[settings.MaxSyncExit] != settings.ExitAlways)
}
