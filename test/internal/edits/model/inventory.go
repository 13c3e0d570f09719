// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import (
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/compute"
	gcemodel "github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/edits"
)

// inventory returns the cluster's resources in the emulator.
func (w *World) inventory() gcemodel.Observed {
	cfg := gcemodel.Config{Place: gcemodel.Place{Project: "holdfast-test", Cluster: clusterName}}.WithDefaults()
	cfg.API.Transport = &process{w: w}
	client := compute.New(cfg)
	defer client.Close()
	have, err := client.Observe(w.t.Context(), cfg)
	w.must(err)
	return have
}

// Instance returns the machine of a node on Compute Engine.
func (w *World) Instance(node string) gcemodel.Instance {
	all := w.inventory().Instances
	i := slices.IndexFunc(all, func(i gcemodel.Instance) bool { return i.Node() == node })
	if i < 0 {
		w.t.Fatalf("node %s has no machine", node)
	}
	return all[i]
}

// checkShown is rule 10. A plan shows a node if a resource lists it before or after the plan, or if a step or a diagnostic names it.
func (w *World) checkShown(p edits.Plan) {
	if w.cloud == nil || p.Refusal != "" {
		return
	}
	shown := strings.FieldsFunc(strings.Join(slices.Concat(p.Lines, p.Texts), " "), func(r rune) bool { return strings.ContainsRune(" \n,:.", r) })
	for _, i := range w.terraform.instances {
		for _, o := range []object{i.refreshed, i.planned} {
			for node := range parts(parts(o.value)["nodes"]) {
				shown = append(shown, node)
			}
		}
	}
	for node := range w.inventory().Owners() {
		if !slices.Contains(shown, node) {
			w.t.Errorf("rule 10: node %s has a machine or a disk that no plan shows", node)
		}
	}
}
