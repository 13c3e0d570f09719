// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package daemon

import (
	"net/netip"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/daemon/memlimit"
)

// configuredMemory is the source of a limit that the configuration sets.
const configuredMemory memlimit.Source = "limits.memory"

// leastShare is the least memory that a server assumes when it shares a machine.
const leastShare = 512 << 20

// memoryOf returns the memory that an engine may use. Servers with loopback addresses are all on this machine, and each
// has a copy of the data, so they divide its memory.
func memoryOf(spec *agentapi.Spec, detected memlimit.Limit) memlimit.Limit {
	if size, err := agentapi.ParseSize(spec.Limits.Memory); err == nil {
		return memlimit.Limit{Bytes: size, Source: configuredMemory}
	}
	var local int64
	for _, s := range spec.Servers {
		if address, err := netip.ParseAddrPort(s.Address); err == nil && address.Addr().IsLoopback() {
			local++
		}
	}
	if detected.Source == memlimit.Machine && local > 1 {
		detected.Bytes = max(detected.Bytes/local, min(detected.Bytes, leastShare))
	}
	return detected
}

// limitsOf converts a validated limits block.
func limitsOf(l agentapi.Limits, memory int64) node.Limits {
	out := node.Limits{Memory: memory, MaxConns: l.HTTPMaxConns, MaxConnsPerClient: l.HTTPMaxConnsPerClient}
	out.DataQuota, _ = agentapi.ParseSize(l.DataQuota)         // 0 if it is omitted
	out.BodyTimeout, _ = time.ParseDuration(l.HTTPBodyTimeout) // likewise
	if r := l.RequestLimits; r.Mode == agentapi.EnforcingMode || r.Mode == agentapi.PermissiveMode {
		out.Read, out.Write = node.Rate{Total: r.ReadRate, PerClient: r.ClientReadRate}, node.Rate{Total: r.WriteRate, PerClient: r.ClientWriteRate}
		out.Permissive = r.Mode == agentapi.PermissiveMode
	}
	return out.WithDefaults()
}
