// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// rollbackVerbs lists the actions that may be needed to get a machine running again.
var rollbackVerbs = []model.Verb{model.WaitDisk, model.WaitInstance, model.DeleteDisk, model.CreateInstance, model.SetType, model.SetAccount, model.StartInstance, model.ResumeInstance, model.JoinGroup}

// rollBack restarts or recreates the machines that were stopped or deleted for a rejected change, with their previous
// type, image and service account. Otherwise a value that Google rejects would leave a node down until an operator
// intervenes.
func (p *Platform) rollBack(ctx context.Context, want model.Wanted, before model.Observed) error {
	want.Nodes = slices.DeleteFunc(slices.Clone(want.Nodes), func(n model.WantedNode) bool {
		return !slices.ContainsFunc(before.Instances, func(i model.Instance) bool { return i.Node() == n.Name })
	})
	for k := range want.Nodes {
		n := &want.Nodes[k]
		was := before.Instances[slices.IndexFunc(before.Instances, func(i model.Instance) bool { return i.Node() == n.Name })]
		n.Instance.MachineType, n.Instance.Account, n.Instance.Image = was.MachineType, was.Account, cmp.Or(was.Image, n.Instance.Image)
		n.Instance.Scopes = was.Scopes
		n.Instance.ResourceTags = was.ResourceTags
		n.Instance.Tags = was.Tags
		if i := slices.IndexFunc(before.Disks, func(d model.Disk) bool { return d.Node() == n.Name && d.Role() == model.BootRole }); i >= 0 {
			n.Instance.BootType, n.Instance.BootGB = before.Disks[i].Kind.Type, before.Disks[i].SizeGB
		}
		n.RestoreDataDisks(was, before.Disks)
		n.Instance.Metadata = maps.Clone(n.Instance.Metadata)
		n.Instance.Metadata[model.MetaImage] = n.Instance.Image
	}
	told := false
	_, err := p.converge(ctx, want.ID, func(have model.Observed) (model.Plan, error) {
		all, err := model.PlanFor(want, have)
		todo := model.Plan{}
		for _, t := range all.Parallel {
			if t = t.Only(rollbackVerbs); t.Node != "" && len(t.Stages) > 0 {
				todo.Parallel = append(todo.Parallel, t)
			}
		}
		if !told && err == nil && !todo.Empty() {
			told = true
			p.progress.Step("a change was rejected: machines that were stopped for it are running again unchanged, and the next apply provisions any new machine")
		}
		return todo, err
	})
	if err != nil {
		return &problem.Cause{What: "a machine that was stopped for a change could not be restarted", Err: err, Next: "Correct the configuration and apply again to start it."}
	}
	return nil
}
