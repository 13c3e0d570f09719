// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package run

import (
	"context"
	"errors"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

const (
	// every is the polling interval while waiting for a cluster. everySSH is the interval for remote machines, where
	// each poll runs a command on every machine.
	every    = 50 * time.Millisecond
	everySSH = 500 * time.Millisecond
	// patience is how long an engine may fail, an agent may be unresponsive, or a node may report a problem. After
	// that, the wait fails with that problem instead of running into its timeout.
	patience = 3 * time.Second
	// patienceSSH is how long an agent that is reached over SSH may be unresponsive. A failed connection is cached for
	// seconds, and the next attempt may take much longer.
	patienceSSH = time.Minute
	// patienceSystemd is how long an engine may fail under systemd, or an agent may retry an operation. Both retry
	// every 5 s, and a machine that is busy with its first boot is similarly slow.
	patienceSystemd = 30 * time.Second
)

// Apply converges one cluster to its configuration. Every step is idempotent, so another Apply can resume after an
// interruption at any point.
type Apply struct {
	Platform platform.Platform
	ID       string
	Binary   string
	Want     spec.Cluster
	// Plan is the approved plan. The apply stops a server only for an operation in it.
	Plan    plan.Operations
	Secrets agentapi.Secrets // for the provisioning steps
	// Certificates are those of an external CA, by node. Each node receives only its own.
	Certificates map[string]agentapi.KeyPair
	// Known are the nodes that were created before and hold data.
	Known map[string]bool
	// Adopted is true if the cluster exists but is not in the Terraform state.
	Adopted bool
	// First is true if no server of the cluster has ever run.
	First bool
	// Leaving are the nodes that were removed from the configuration.
	Leaving Leaving
	// Hold is the ownership record of the state that is creating the cluster. It is nil if the cluster was already
	// created.
	Hold *platform.Hold
	// Restore means that the cluster is being created, and may still need its restore or ACL setup.
	Restore bool
	// Notices are warnings to show to the user even if the apply succeeds.
	Notices []problem.Error
	Step    func(format string, args ...any)
	told    told
	// rebuilds is set by Rebuild.
	rebuilds bool
	// unopened is the recorded hold for as long as it promises that the cluster is closed to clients.
	unopened *platform.Hold
	// made holds the machines, once StageMachines has run.
	made map[string]platform.Machine
}

// every returns the polling interval for this cluster.
func (w *Apply) every() time.Duration {
	if w.Want.Location.Remote() {
		return everySSH
	}
	return every
}

// patience returns how long a node may fail with err before the apply fails.
func (w *Apply) patience(err error) time.Duration {
	_, engine := errors.AsType[*observe.EngineError](err)
	_, passes := errors.AsType[passingError](err)
	switch {
	case !w.Want.Location.Remote():
		return patience
	case errors.Is(err, agentapi.ErrUnreachable):
		return patienceSSH
	case engine, passes:
		return patienceSystemd
	}
	return patience
}

// Converge acquires the cluster's lease and converges the cluster to its configuration.
func (w *Apply) Converge(ctx context.Context) error {
	ctx, done, err := w.alone(ctx)
	if err != nil {
		return err
	}
	defer done()
	if err := w.checkBinary(ctx); err != nil {
		return err
	}
	err = w.converge(ctx)
	if cause := context.Cause(ctx); err != nil && errors.Is(cause, errOvertaken) {
		return cause
	}
	return err
}
