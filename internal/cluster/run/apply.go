// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package run executes the operations of a plan, starting from nothing or from any state that an interrupted apply left.
// It stops a server only for an approved operation. It keeps nothing between two applies: each one observes the cluster.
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
	// pollInterval is the polling interval while waiting for a cluster. pollIntervalSSH is the interval for remote machines, where
	// each poll runs a command on every machine.
	pollInterval    = 50 * time.Millisecond
	pollIntervalSSH = 500 * time.Millisecond
	// gracePeriod is how long an engine may fail, an agent may be unresponsive, or a node may report a problem. After
	// that, the wait fails with that problem instead of running into its timeout.
	gracePeriod = 3 * time.Second
	// gracePeriodSSH is how long an agent that is reached over SSH may be unresponsive. A failed connection is cached for
	// seconds, and the next attempt may take much longer.
	gracePeriodSSH = time.Minute
	// gracePeriodSystemd is how long an engine may fail under systemd, or an agent may retry an operation. Both retry
	// every 5 s, and a machine that is busy with its first boot is similarly slow.
	gracePeriodSystemd = 30 * time.Second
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
	// Required are the nodes that must not be skipped if their machines are unavailable.
	Required []string
	// Leaving are the nodes that were removed from the configuration.
	Leaving Leaving
	// Ownership is the ownership record of the state that is creating the cluster. It is nil if the cluster was already
	// created.
	Ownership *platform.Ownership
	// Restore means that the cluster is being created, and may still need its restore or ACL setup.
	Restore bool
	// Notices are warnings to show to the user even if the apply succeeds.
	Notices  []problem.Error
	Step     func(format string, args ...any)
	reported reportedOps
	reboots  reboots
	sources  sources
	soaking  soaking
	// rebuilds is set by Rebuild.
	rebuilds bool
	// unopened is the cluster's ownership record while that record guarantees that the cluster is closed to clients.
	// Otherwise it is nil.
	unopened *platform.Ownership
	// changedOwnership is what SetOwnership has recorded, or nil. Unlike Ownership, it does not mean a creation.
	changedOwnership *platform.Ownership
	// made holds the machines, once StageMachines has run.
	made    map[string]platform.Machine
	members membership
	lease   *lease
}

// pollInterval returns the polling interval for this cluster.
func (w *Apply) pollInterval() time.Duration {
	if w.Want.Location.Remote() {
		return pollIntervalSSH
	}
	return pollInterval
}

// gracePeriod returns how long a node may fail with err before the apply fails.
func (w *Apply) gracePeriod(err error) time.Duration {
	_, engine := errors.AsType[*observe.EngineError](err)
	_, passes := errors.AsType[retryingError](err)
	switch {
	case errors.Is(err, errCutOff): // a client node pauses between its attempts to connect
		return gracePeriodSSH
	case !w.Want.Location.Remote():
		return gracePeriod
	case errors.Is(err, problem.ErrAgentUnreachable):
		return gracePeriodSSH
	case engine, passes:
		return gracePeriodSystemd
	}
	return gracePeriod
}

// Converge acquires the cluster's lease and converges the cluster to its configuration.
func (w *Apply) Converge(ctx context.Context) error {
	if err := w.openSources(ctx); err != nil {
		return err
	}
	ctx, done, err := w.acquireLease(ctx)
	if err != nil {
		return err
	}
	defer done()
	if err := w.checkBinary(ctx); err != nil {
		return err
	}
	w.survey(ctx)
	err = w.converge(ctx)
	if cause := context.Cause(ctx); err != nil && errors.Is(cause, errLeaseLost) {
		return cause
	}
	return w.withRevertAdvice(w.withFirstCauses(ctx, err))
}
