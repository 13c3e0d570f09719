// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model_test

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model/modeltest"
)

func TestIdentify(t *testing.T) {
	const other = "ffffffff-0000-4000-8000-000000000001"
	all := []string{"orders-a", "boot", "data-1", "side"}
	data := func(o *model.Observed) *model.Disk { return &o.Disks[0] }
	detach := func(o *model.Observed) {
		o.Instances[0].Disks, data(o).User = slices.Delete(o.Instances[0].Disks, 1, 2), ""
	}
	strip := func(o *model.Observed) {
		o.Instances[0].Labels = nil
		for i := range o.Disks {
			o.Disks[i].Labels = nil
		}
	}
	for name, tc := range map[string]struct {
		described bool
		damage    func(*model.Observed)
		own       []string
		doubtful  bool // an outsider may hold data
	}{
		"attached disk":     {damage: func(o *model.Observed) { data(o).Labels = nil }, own: all},
		"reserved address":  {damage: strip, own: all},
		"description alone": {described: true, damage: func(o *model.Observed) { strip(o); detach(o); o.Reserved = nil }, own: all},
		"no proof":          {damage: func(o *model.Observed) { strip(o); o.Reserved = nil }, doubtful: true},
		"detached disk":     {damage: func(o *model.Observed) { data(o).Labels = nil; detach(o) }, own: []string{"orders-a", "boot", "side"}, doubtful: true},
		"another device name": {damage: func(o *model.Observed) { data(o).Labels, o.Instances[0].Disks[1].Device = nil, "scratch" },
			own: []string{"orders-a", "boot", "side"}, doubtful: true},
		"another cluster's label": {damage: func(o *model.Observed) { data(o).Labels = map[string]string{model.LabelCluster: other} }, own: []string{"orders-a", "boot", "side"}},
		"another cluster's description": {damage: func(o *model.Observed) {
			data(o).Labels, data(o).Origin = nil, model.Origin{ID: other, Cluster: "billing"}
		},
			own: []string{"orders-a", "boot", "side"}},
		"somebody's machine at the address": {damage: func(o *model.Observed) { strip(o); o.Instances[0].Tags, o.Instances[0].Image = nil, "" }, doubtful: true},
		"a copy with the labels": {described: true, damage: func(o *model.Observed) {
			o.Disks = append(o.Disks, model.Disk{Name: "orders-a-data-1-copy", Zone: data(o).Zone, Labels: data(o).Labels, Origin: data(o).Origin})
		}, own: all, doubtful: true},
		"wrong role": {damage: func(o *model.Observed) { data(o).Labels = model.With(data(o).Labels, model.LabelDisk, model.BootRole) }, own: all},
	} {
		cfg := modeltest.Config().WithDefaults()
		have := modeltest.Applied(cfg, modeltest.Cluster("a"))
		if !tc.described {
			have.Instances[0].Origin = model.Origin{}
			for i := range have.Disks {
				have.Disks[i].Origin = model.Origin{}
			}
		}
		tc.damage(&have)
		got := have.Identify(cfg, have.Instances, have.Disks).Of(modeltest.ClusterID)
		var roles, own []string
		for _, i := range got.Instances {
			own = append(own, i.Name)
		}
		for _, d := range got.Disks {
			roles = append(roles, d.Role())
		}
		if diff := cmp.Diff(tc.own, append(own, slices.Sorted(slices.Values(roles))...)); diff != "" {
			t.Errorf("%s (-want +got): %s", name, diff)
		}
		if doubtful := slices.ContainsFunc(got.Outsiders, func(x model.Outsider) bool { return x.MayHoldData }); doubtful != tc.doubtful {
			t.Errorf("%s: outsiders %+v", name, got.Outsiders)
		}
	}
}

// TestIdentifyShortenedNames removes all labels from a cluster whose names end in a hash.
func TestIdentifyShortenedNames(t *testing.T) {
	cfg := modeltest.Config().WithDefaults()
	cfg.Cluster = strings.Repeat("long", 15)
	have := modeltest.Applied(cfg, modeltest.Cluster("a"))
	have.Instances[0].Labels, have.Disks[0].Labels, have.Disks[1].Labels, have.Disks[2].Labels = nil, nil, nil, nil
	got := model.Observed{}.Identify(model.Config{Place: cfg.Place}, have.Instances, have.Disks).Of(modeltest.ClusterID).Node("a")
	if len(got.Instances) != 1 || len(got.Disks) != 3 {
		t.Errorf("%+v", got)
	}
	if prefix := strings.TrimSuffix(strings.TrimPrefix(model.NameFilter(cfg.Cluster), `name eq "`), `.*"`); !strings.HasPrefix(have.Disks[0].Name, prefix) {
		t.Errorf("the filter %s misses %s", model.NameFilter(cfg.Cluster), have.Disks[0].Name)
	}
}

func TestPermit(t *testing.T) {
	const data, side, boot, machine = 0, 1, 2, 3
	for name, tc := range map[string]struct {
		target   int
		evidence model.Evidence
		since    func(*model.Instance, *model.Disk) // what changed after the plan
		want     error
	}{
		"machine without a ground": {target: machine, want: model.ErrNoEvidence},
		"disk without a ground":    {target: boot, want: model.ErrNoEvidence},
		"destroyed":                {target: data, evidence: model.Evidence{Ground: model.Destroyed}},
		"created again":            {target: data, evidence: model.Evidence{Ground: model.Destroyed}, since: func(_ *model.Instance, d *model.Disk) { d.ID++ }, want: model.ErrChanged},
		"reassigned":               {target: machine, evidence: model.Evidence{Ground: model.Removed}, since: func(i *model.Instance, _ *model.Disk) { i.Labels = map[string]string{model.LabelCluster: "other"} }, want: model.ErrChanged},
		"attached again":           {target: data, evidence: model.Evidence{Ground: model.Destroyed}, since: func(_ *model.Instance, d *model.Disk) { d.User = "rescue" }, want: model.ErrInUse},
		"with somebody's disk":     {target: machine, evidence: model.Evidence{Ground: model.Destroyed}, since: func(i *model.Instance, _ *model.Disk) { i.Disks[1] = model.Attachment{Disk: "logs", AutoDelete: true} }, want: model.ErrNoEvidence},
		"replaced":                 {target: machine, evidence: model.Evidence{Ground: model.Superseded, Recreatable: true}},
		"replaced unchecked":       {target: machine, evidence: model.Evidence{Ground: model.Superseded}, want: model.ErrNoEvidence},
		"replaced with its data":   {target: machine, evidence: model.Evidence{Ground: model.Superseded, Recreatable: true}, since: func(i *model.Instance, _ *model.Disk) { i.Disks[1].AutoDelete = true }, want: model.ErrNoEvidence},
		"lost, but data attached":  {target: machine, evidence: model.Evidence{Ground: model.DataLost, Recreatable: true}, want: model.ErrNoEvidence},
		"lost, side disk":          {target: side, evidence: model.Evidence{Ground: model.DataLost, Recreatable: true}},
		"lost, unchecked":          {target: side, evidence: model.Evidence{Ground: model.DataLost}, want: model.ErrNoEvidence},
		"lost, data disk":          {target: data, evidence: model.Evidence{Ground: model.DataLost, Recreatable: true}, want: model.ErrNoEvidence},
		"orphaned boot disk":       {target: boot, evidence: model.Evidence{Ground: model.Orphaned}},
		"orphaned data disk":       {target: data, evidence: model.Evidence{Ground: model.Orphaned}, want: model.ErrNoEvidence},
		"blank, but used":          {target: data, evidence: model.Evidence{Ground: model.Blank}, want: model.ErrNoEvidence},
		"blank, never ran":         {target: data, evidence: model.Evidence{Ground: model.Blank, NeverRan: true}},
		"converted":                {target: data, evidence: model.Evidence{Ground: model.Converted, OnLocalSSD: true}},
		"not yet converted":        {target: data, evidence: model.Evidence{Ground: model.Converted}, want: model.ErrNoEvidence},
		"temporary by label alone": {target: machine, evidence: model.Evidence{Ground: model.Temporary}, want: model.ErrNoEvidence},
	} {
		have := modeltest.Applied(modeltest.Config().WithDefaults(), modeltest.Cluster("a"))
		a := model.Action{Instance: have.Instances[0], Disk: have.Disks[tc.target%machine], Evidence: tc.evidence}
		i, d := a.Instance, a.Disk
		if d.User = ""; tc.since != nil {
			tc.since(&i, &d)
		}
		_, err := model.PermitDisk(a, d)
		if tc.target == machine {
			_, err = model.PermitMachine(a, i)
		}
		if !errors.Is(err, tc.want) {
			t.Errorf("%s: got %v, want %v", name, err, tc.want)
		}
	}
}
