// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

var _ platform.Resetter = (*Platform)(nil)

// agentTimeout is how long an agent may take to report its status.
const agentTimeout = 20 * time.Second

// errUnconfirmed is returned if no data disk was found, but data may exist nevertheless.
var errUnconfirmed = errors.New("no data disk was found, but the data may still exist")

// Loss implements platform.Resetter. If it finds no data and cannot rule data out, the error says why.
func (p *Platform) Loss(ctx context.Context, id string) (*platform.Loss, error) {
	have, err := p.client.observe(ctx, p.cfg)
	if err == nil && !have.of(id).hasData() {
		have, err = p.client.inspect(ctx, p.cfg, true)
	}
	if err != nil {
		return nil, advised("the project cannot be inspected", err)
	}
	have = have.of(id)
	loss, err := have.loss(p.cfg.Cluster, id)
	if loss == nil {
		return nil, err
	}
	for _, i := range have.servers().instances {
		if err := p.idle(ctx, i); err != nil {
			return nil, &problem.Cause{What: "machine " + i.name, Err: fmt.Errorf("%w: %w", errUnconfirmed, err),
				Next: "If the server still responds, save its data with holdfast snapshot save. Then stop the machine, and plan again."}
		}
	}
	return loss, nil
}

// idle returns nil if the machine is stopped, or if its agent reports that no engine runs. An engine has all data in memory.
func (p *Platform) idle(ctx context.Context, i instance) error {
	if i.stopped() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, agentTimeout)
	defer cancel()
	status, err := p.Node(i.node()).Agent().Status(ctx)
	switch {
	case err != nil:
		return fmt.Errorf("its agent does not respond: %w", err)
	case !slices.Contains([]string{agentapi.EngineStopped, agentapi.EngineFailed, agentapi.EngineHeld, agentapi.EngineNone}, status.Engine.State):
		return fmt.Errorf("its agent reports the engine as %q", status.Engine.State) // a stalled engine is reported as starting
	}
	return nil
}

// Reset implements platform.Resetter. Only disks record a hold, and none survives. Nothing is deleted unless the
// cluster can be created again.
func (p *Platform) Reset(ctx context.Context, c platform.Cluster, progress func(string)) error {
	defer p.progress.to(progress)()
	p, err := p.located(ctx, c)
	if err != nil {
		return err
	}
	if loss, err := p.Loss(ctx, c.ID); loss == nil {
		return cmp.Or(err, platform.ErrDataRemains)
	}
	checked := false
	_, err = p.converge(ctx, c.ID, func(all observed) (plan, error) {
		have := all.of(c.ID)
		if loss, err := have.loss(p.cfg.Cluster, c.ID); loss == nil {
			return plan{}, cmp.Or(err, platform.ErrDataRemains)
		}
		todo := removal(have.servers(), dataLost)
		if !checked && !todo.empty() {
			if err := p.rebuildable(ctx, c, all); err != nil {
				return plan{}, err
			}
			checked = true
		}
		todo.confirmRecreatable()
		return todo, nil
	})
	return err
}

// rebuildable runs the preflight for the project as it will be without the remains of the servers.
func (p *Platform) rebuildable(ctx context.Context, c platform.Cluster, all observed) error {
	ofServer := func(labels map[string]string) bool { return labels[labelCluster] == c.ID && !isClientPart(labels) }
	f := &preflightRun{p: p, ctx: ctx, c: c, have: all, freed: all.of(c.ID).servers()}
	f.have.instances = slices.DeleteFunc(slices.Clone(all.instances), func(i instance) bool { return ofServer(i.labels) })
	f.have.disks = slices.DeleteFunc(slices.Clone(all.disks), func(d disk) bool { return ofServer(d.labels) })
	todo, err := f.run()
	if err = cmp.Or(err, p.cfg.checkKey(todo)); err != nil {
		return err
	}
	return p.permitted(ctx, append(todo.actions(), everyRemoval(f.freed, dataLost)...))
}

// hasData reports whether a data disk or a server with local SSDs exists.
func (o observed) hasData() bool {
	hasStore := func(d disk) bool { return d.role() != bootRole && holdsStore(d) }
	return slices.ContainsFunc(o.disks, hasStore) || slices.ContainsFunc(o.instances, instance.local)
}

// loss returns nil if a store of the cluster may exist, with an error unless one was found. o holds the resources of one cluster.
func (o observed) loss(cluster, id string) (*platform.Loss, error) {
	if o.hasData() {
		return nil, nil //nolint:nilnil // nothing is lost
	}
	if err := o.checkComplete("the data disks cannot be inspected"); err != nil {
		return nil, err
	}
	for _, x := range o.outsiders {
		if x.mayHoldData {
			return nil, &problem.Cause{What: x.String(), Err: fmt.Errorf("%w: it has a name or the labels of the cluster", errUnconfirmed),
				Next: claimAdvice(cluster, id) + " If it is a copy, create a disk with the original name from it. Otherwise set its label " + labelName + " to another value."}
		}
	}
	for _, i := range o.servers().instances {
		if n := slices.IndexFunc(i.disks, func(a attachment) bool { return !a.boot && !i.isSide(a) }); n >= 0 {
			return nil, &problem.Cause{What: "machine " + i.name, Err: fmt.Errorf("%w: disk %s is attached to it", errUnconfirmed, i.disks[n].disk),
				Next: "Check what that disk holds. The cluster is not restored while it is attached."}
		}
	}
	loss := &platform.Loss{}
	for _, i := range o.instances {
		if isClientPart(i.labels) {
			loss.Clients = append(loss.Clients, i.node())
		} else {
			loss.Remains = append(loss.Remains, "machine "+i.name)
		}
	}
	for _, d := range o.servers().disks {
		loss.Remains = append(loss.Remains, "disk "+d.name)
	}
	return loss, nil
}

// servers returns the machines and disks of the servers, without addresses and firewall rules.
func (o observed) servers() observed {
	return observed{
		instances: slices.DeleteFunc(slices.Clone(o.instances), func(i instance) bool { return isClientPart(i.labels) }),
		disks:     slices.DeleteFunc(slices.Clone(o.disks), func(d disk) bool { return isClientPart(d.labels) }),
	}
}

// isClientPart reports whether labels are those of a client node's machine or boot disk.
func isClientPart(labels map[string]string) bool { return labels[labelStores] == "0" }
