// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// rollbackVerbs lists the actions that may be needed to get a machine running again.
var rollbackVerbs = []verb{waitDisk, waitInstance, deleteDisk, createInstance, setType, setAccount, startInstance, resumeInstance, joinGroup}

// rollBack restarts or recreates the machines that were stopped or deleted for a rejected change, with their previous
// type, image and service account. Otherwise a value that Google rejects would leave a node down until an operator
// intervenes.
func (p *Platform) rollBack(ctx context.Context, want wanted, before observed) error {
	want.nodes = slices.DeleteFunc(slices.Clone(want.nodes), func(n wantedNode) bool {
		return !slices.ContainsFunc(before.instances, func(i instance) bool { return i.node() == n.name })
	})
	for k := range want.nodes {
		n := &want.nodes[k]
		was := before.instances[slices.IndexFunc(before.instances, func(i instance) bool { return i.node() == n.name })]
		n.instance.machineType, n.instance.account, n.instance.image = was.machineType, was.account, cmp.Or(was.image, n.instance.image)
		n.instance.scopes = was.scopes
		if i := slices.IndexFunc(before.disks, func(d disk) bool { return d.node() == n.name && d.role() == bootRole }); i >= 0 {
			n.instance.bootType, n.instance.bootGB = before.disks[i].kind.Type, before.disks[i].sizeGB
		}
		n.asWas(was, before.disks)
		n.instance.metadata = maps.Clone(n.instance.metadata)
		n.instance.metadata[metaImage] = n.instance.image
	}
	told := false
	_, err := p.converge(ctx, want.id, func(have observed) (plan, error) {
		all, err := planFor(want, have)
		todo := plan{}
		for _, t := range all.parallel {
			if t = t.only(rollbackVerbs); t.node != "" && len(t.stages) > 0 {
				todo.parallel = append(todo.parallel, t)
			}
		}
		if !told && err == nil && !todo.empty() {
			told = true
			p.progress.step("a change was rejected: machines that were stopped for it are running again unchanged, and the next apply provisions any new machine")
		}
		return todo, err
	})
	if err != nil {
		return &problem.Cause{What: "a machine that was stopped for a change could not be restarted", Err: err, Next: "Correct the configuration and apply again to start it."}
	}
	return nil
}

// only returns the task restricted to actions with the given verbs.
func (t task) only(verbs []verb) task {
	out := task{node: t.node}
	for _, stage := range t.stages {
		out.then(slices.DeleteFunc(slices.Clone(stage), func(a action) bool { return !slices.Contains(verbs, a.do) })...)
	}
	return out
}
