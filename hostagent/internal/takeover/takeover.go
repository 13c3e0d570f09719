// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package takeover removes the redirect of a Consul agent's ports when a managed node no longer stands in front of that agent. The
// engine's unit installs the redirect, but cannot remove it: it must outlast every restart of the engine.
package takeover

import (
	"context"
	"net/netip"
	"os"
	"os/exec"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/internal/nodedir"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/redirect"
)

// drainLimit is short, because the engine is about to stop, which closes the remaining connections.
const drainLimit = 3 * time.Second

// record is nodedir.RedirectFile. It exists before the redirect does, and until that is removed.
type record struct {
	Format int                 `json:"format"`
	Agent  options.ConsulAgent `json:"consul_agent"`
}

var redirectFile = nodedir.NewRecord(nodedir.RedirectFile, func(r *record) *int { return &r.Format })

// Follow records the agent that the node is to stand in front of, and first removes the redirect of any other. It fails if clients
// would then reach an agent with stale data. dir is the directory of the host agent, and clientDir that of the engine.
func Follow(ctx context.Context, dir, clientDir string, want options.ConsulAgent) error {
	last, found, err := redirectFile.Load(dir)
	if err != nil || last.Agent == want || !found && !want.Running() {
		return err
	}
	if found && redirect.Table(last.Agent) != redirect.Table(want) {
		if err := undo(ctx, last.Agent, clientDir); err != nil {
			return err
		}
	}
	if !want.Running() {
		return os.Remove(redirectFile.Path(dir))
	}
	return redirectFile.Save(dir, record{Agent: want})
}

func undo(ctx context.Context, agent options.ConsulAgent, clientDir string) error {
	if _, err := exec.LookPath("nft"); err != nil {
		return nil //nolint:nilerr // without the program, nothing was redirected
	}
	// Without the node's addresses, the undo does not wait for the connections that the table carries, and does not keep the
	// redirect for the node's sake. Neither matters, because the engine is about to restart on the agent's ports.
	anywhere := []netip.AddrPort{netip.AddrPortFrom(netip.IPv4Unspecified(), 0)}
	plan, err := redirect.NewPlan(agent, redirect.Listeners{HTTP: anywhere, HTTPS: anywhere, DNS: anywhere})
	if err != nil {
		return err
	}
	retired, err := redirect.Retired(clientDir) // by hand, so that the node itself has the ports
	if err == nil && !retired {
		err = plan.CheckUndo(clientDir)
	}
	if err != nil {
		return err
	}
	_, err = plan.Undo(ctx, drainLimit)
	return err
}
