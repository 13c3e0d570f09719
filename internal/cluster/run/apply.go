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
	// every is the time between two looks at a cluster that is waited for; everySSH is
	// where a look is a command on every machine.
	every    = 50 * time.Millisecond
	everySSH = 500 * time.Millisecond
	// patience is how long an engine may fail, an agent be silent or a node have
	// a problem before the wait ends with its words instead of a timeout.
	patience = 3 * time.Second
	// patienceSSH is how long an agent may be silent that is reached over SSH: that a machine
	// did not answer is remembered for seconds, and the next attempt may take many more.
	patienceSSH = time.Minute
	// patienceSystemd is how long an engine may fail that systemd starts again, and an agent be
	// at something that it tries again: that is done every 5 s, and a machine that is busy
	// with its first start takes as long.
	patienceSystemd = 30 * time.Second
)

// Apply is one cluster being made what the configuration means. Every step may be
// repeated: after an interruption at any point, another Apply goes on.
type Apply struct {
	Platform platform.Platform
	ID       string
	Binary   string
	Want     spec.Cluster
	// Plan is the approved plan. The apply stops a server only for an operation in it.
	Plan    plan.Operations
	Secrets agentapi.Secrets // of the provisioning steps
	// Certificates are those of an external CA, by node. Each node receives only its own.
	Certificates map[string]agentapi.KeyPair
	// Known are the nodes that were made before, and hold data.
	Known map[string]bool
	// Adopted says that the cluster is there, and that nothing is known of it.
	Adopted bool
	// First says that no server of the cluster has ever run.
	First bool
	// Leaving are the nodes that are not wanted any more.
	Leaving Leaving
	// Hold is that of the state which makes the cluster; nil where it is made already.
	Hold *platform.Hold
	// Restore means that the cluster is being created, and may still need its restore or ACL setup.
	Restore bool
	// Notices are what somebody has to know after the apply, although it came to its end.
	Notices []problem.Error
	Step    func(format string, args ...any)
	told    told
	// rebuilds is set by Rebuild.
	rebuilds bool
	// unopened is the recorded hold for as long as it promises that the cluster is closed to clients.
	unopened *platform.Hold
	// made are the machines, once StageMachines has run.
	made map[string]platform.Machine
}

// every is the time between two looks at the cluster.
func (w *Apply) every() time.Duration {
	if w.Want.Location.Remote() {
		return everySSH
	}
	return every
}

// patience is how long a node may be in trouble, or be silent.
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

// Converge makes the cluster what is wanted, once it is the only apply at work.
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
