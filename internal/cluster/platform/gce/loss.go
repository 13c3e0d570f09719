// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/compute"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

var _ platform.Resetter = (*Platform)(nil)

// agentTimeout is how long an agent may take to report its status.
const agentTimeout = 20 * time.Second

// Loss implements platform.Resetter. If it finds no data and cannot rule data out, the error says why.
func (p *Platform) Loss(ctx context.Context, id string) (*platform.Loss, error) {
	have, err := p.client.Observe(ctx, p.cfg)
	if err == nil && !have.Of(id).HasData() {
		have, err = p.client.Inspect(ctx, p.cfg, true)
	}
	if err != nil {
		return nil, compute.WithAdvice("the project cannot be inspected", err)
	}
	have = have.Of(id)
	loss, err := have.Loss(p.cfg.Cluster, id)
	if loss == nil {
		return nil, err
	}
	for _, i := range have.Servers().Instances {
		if err := p.idle(ctx, i); err != nil {
			return nil, &problem.Cause{What: "machine " + i.Name, Err: fmt.Errorf("%w: %w", model.ErrUnconfirmed, err),
				Next: "If the server still responds, save its data with holdfast snapshot save. Then stop the machine, and plan again."}
		}
	}
	return loss, nil
}

// idle returns nil if the machine is stopped, or if its agent reports that no engine runs. A running engine has all
// data in memory, so its data is not lost even if its disks are.
func (p *Platform) idle(ctx context.Context, i model.Instance) error {
	if i.Stopped() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, agentTimeout)
	defer cancel()
	status, err := p.Node(i.Node()).Agent().Status(ctx)
	switch {
	case err != nil:
		return fmt.Errorf("its agent does not respond: %w", err)
	case !slices.Contains([]string{agentapi.EngineStopped, agentapi.EngineFailed, agentapi.EngineHeld, agentapi.EngineNone}, status.Engine.State):
		return fmt.Errorf("its agent reports the engine as %q", status.Engine.State) // a stalled engine is reported as starting
	}
	return nil
}

// Reset implements platform.Resetter. Ownership is recorded only on the disks, so the record does not survive a reset.
// Nothing is deleted unless the cluster can be created again.
func (p *Platform) Reset(ctx context.Context, c platform.Cluster, progress func(string)) error {
	defer p.progress.To(progress)()
	p, err := p.located(ctx, c)
	if err != nil {
		return err
	}
	if loss, err := p.Loss(ctx, c.ID); loss == nil {
		return cmp.Or(err, platform.ErrDataRemains)
	}
	checked := false
	_, err = p.converge(ctx, c.ID, func(all model.Observed) (model.Plan, error) {
		have := all.Of(c.ID)
		if loss, err := have.Loss(p.cfg.Cluster, c.ID); loss == nil {
			return model.Plan{}, cmp.Or(err, platform.ErrDataRemains)
		}
		todo := model.Removal(have.Servers(), model.DataLost)
		if !checked && !todo.Empty() {
			if err := p.rebuildable(ctx, c, all); err != nil {
				return model.Plan{}, err
			}
			checked = true
		}
		todo.ConfirmRecreatable()
		return todo, nil
	})
	return err
}

// rebuildable runs the preflight against the project as it will be after the servers' remaining machines and disks are
// deleted.
func (p *Platform) rebuildable(ctx context.Context, c platform.Cluster, all model.Observed) error {
	ofServer := func(labels map[string]string) bool {
		return labels[model.LabelCluster] == c.ID && !model.IsClientPart(labels)
	}
	f := &preflightRun{p: p, ctx: ctx, c: c, have: all, freed: all.Of(c.ID).Servers()}
	f.have.Instances = slices.DeleteFunc(slices.Clone(all.Instances), func(i model.Instance) bool { return ofServer(i.Labels) })
	f.have.Disks = slices.DeleteFunc(slices.Clone(all.Disks), func(d model.Disk) bool { return ofServer(d.Labels) })
	todo, err := f.run()
	if err = cmp.Or(err, p.cfg.CheckKey(todo)); err != nil {
		return err
	}
	return p.permitted(ctx, append(todo.Actions(), model.EveryRemoval(f.freed, model.DataLost)...))
}
