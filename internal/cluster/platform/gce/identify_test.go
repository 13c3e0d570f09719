// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestIdentify(t *testing.T) {
	const other = "ffffffff-0000-4000-8000-000000000001"
	all := []string{"orders-a", "boot", "data-1", "side"}
	data := func(o *observed) *disk { return &o.disks[0] }
	detach := func(o *observed) { o.instances[0].disks, data(o).user = slices.Delete(o.instances[0].disks, 1, 2), "" }
	strip := func(o *observed) {
		o.instances[0].labels = nil
		for i := range o.disks {
			o.disks[i].labels = nil
		}
	}
	for name, tc := range map[string]struct {
		described bool
		damage    func(*observed)
		own       []string
		doubtful  bool // an outsider may hold data
	}{
		"attached disk":     {damage: func(o *observed) { data(o).labels = nil }, own: all},
		"reserved address":  {damage: strip, own: all},
		"description alone": {described: true, damage: func(o *observed) { strip(o); detach(o); o.reserved = nil }, own: all},
		"no proof":          {damage: func(o *observed) { strip(o); o.reserved = nil }, doubtful: true},
		"detached disk":     {damage: func(o *observed) { data(o).labels = nil; detach(o) }, own: []string{"orders-a", "boot", "side"}, doubtful: true},
		"another device name": {damage: func(o *observed) { data(o).labels, o.instances[0].disks[1].device = nil, "scratch" },
			own: []string{"orders-a", "boot", "side"}, doubtful: true},
		"another cluster's label": {damage: func(o *observed) { data(o).labels = map[string]string{labelCluster: other} }, own: []string{"orders-a", "boot", "side"}},
		"another cluster's description": {damage: func(o *observed) { data(o).labels, data(o).origin = nil, origin{id: other, cluster: "billing"} },
			own: []string{"orders-a", "boot", "side"}},
		"somebody's machine at the address": {damage: func(o *observed) { strip(o); o.instances[0].tags, o.instances[0].image = nil, "" }, doubtful: true},
		"a copy with the labels": {described: true, damage: func(o *observed) {
			o.disks = append(o.disks, disk{name: "orders-a-data-1-copy", zone: data(o).zone, labels: data(o).labels, origin: data(o).origin})
		}, own: all, doubtful: true},
		"wrong role": {damage: func(o *observed) { data(o).labels = with(data(o).labels, labelDisk, bootRole) }, own: all},
	} {
		cfg := testConfig().withDefaults()
		have := made(cfg, testCluster("a"))
		if !tc.described {
			have.instances[0].origin = origin{}
			for i := range have.disks {
				have.disks[i].origin = origin{}
			}
		}
		tc.damage(&have)
		got := have.identify(cfg, have.instances, have.disks).of(testID)
		var roles, own []string
		for _, i := range got.instances {
			own = append(own, i.name)
		}
		for _, d := range got.disks {
			roles = append(roles, d.role())
		}
		if diff := cmp.Diff(tc.own, append(own, slices.Sorted(slices.Values(roles))...)); diff != "" {
			t.Errorf("%s (-want +got): %s", name, diff)
		}
		if doubtful := slices.ContainsFunc(got.outsiders, func(x outsider) bool { return x.mayHoldData }); doubtful != tc.doubtful {
			t.Errorf("%s: outsiders %+v", name, got.outsiders)
		}
	}
}

// TestIdentifyShortenedNames removes all labels from a cluster whose names end in a hash.
func TestIdentifyShortenedNames(t *testing.T) {
	cfg := testConfig().withDefaults()
	cfg.Cluster = strings.Repeat("long", 15)
	have := made(cfg, testCluster("a"))
	have.instances[0].labels, have.disks[0].labels, have.disks[1].labels, have.disks[2].labels = nil, nil, nil, nil
	got := observed{}.identify(Config{Place: cfg.Place}, have.instances, have.disks).of(testID).node("a")
	if len(got.instances) != 1 || len(got.disks) != 3 {
		t.Errorf("%+v", got)
	}
	if prefix := strings.TrimSuffix(strings.TrimPrefix(byPrefix(cfg.Cluster), `name eq "`), `.*"`); !strings.HasPrefix(have.disks[0].name, prefix) {
		t.Errorf("the filter %s misses %s", byPrefix(cfg.Cluster), have.disks[0].name)
	}
}

func TestPermit(t *testing.T) {
	const data, side, boot, machine = 0, 1, 2, 3
	for name, tc := range map[string]struct {
		target   int
		evidence evidence
		since    func(*instance, *disk) // what changed after the plan
		want     error
	}{
		"machine without a ground": {target: machine, want: errNoEvidence},
		"disk without a ground":    {target: boot, want: errNoEvidence},
		"destroyed":                {target: data, evidence: evidence{ground: destroyed}},
		"created again":            {target: data, evidence: evidence{ground: destroyed}, since: func(_ *instance, d *disk) { d.id++ }, want: errChanged},
		"reassigned":               {target: machine, evidence: evidence{ground: removed}, since: func(i *instance, _ *disk) { i.labels = map[string]string{labelCluster: "other"} }, want: errChanged},
		"attached again":           {target: data, evidence: evidence{ground: destroyed}, since: func(_ *instance, d *disk) { d.user = "rescue" }, want: ErrInUse},
		"with somebody's disk":     {target: machine, evidence: evidence{ground: destroyed}, since: func(i *instance, _ *disk) { i.disks[1] = attachment{disk: "logs", autoDelete: true} }, want: errNoEvidence},
		"replaced":                 {target: machine, evidence: evidence{ground: superseded, recreatable: true}},
		"replaced unchecked":       {target: machine, evidence: evidence{ground: superseded}, want: errNoEvidence},
		"replaced with its data":   {target: machine, evidence: evidence{ground: superseded, recreatable: true}, since: func(i *instance, _ *disk) { i.disks[1].autoDelete = true }, want: errNoEvidence},
		"lost, but data attached":  {target: machine, evidence: evidence{ground: dataLost, recreatable: true}, want: errNoEvidence},
		"lost, side disk":          {target: side, evidence: evidence{ground: dataLost, recreatable: true}},
		"lost, unchecked":          {target: side, evidence: evidence{ground: dataLost}, want: errNoEvidence},
		"lost, data disk":          {target: data, evidence: evidence{ground: dataLost, recreatable: true}, want: errNoEvidence},
		"orphaned boot disk":       {target: boot, evidence: evidence{ground: orphaned}},
		"orphaned data disk":       {target: data, evidence: evidence{ground: orphaned}, want: errNoEvidence},
		"blank, but used":          {target: data, evidence: evidence{ground: blank}, want: errNoEvidence},
		"blank, never ran":         {target: data, evidence: evidence{ground: blank, neverRan: true}},
		"converted":                {target: data, evidence: evidence{ground: converted, onLocalSSD: true}},
		"not yet converted":        {target: data, evidence: evidence{ground: converted}, want: errNoEvidence},
		"temporary by label alone": {target: machine, evidence: evidence{ground: temporary}, want: errNoEvidence},
	} {
		have := made(testConfig().withDefaults(), testCluster("a"))
		a := action{instance: have.instances[0], disk: have.disks[tc.target%machine], evidence: tc.evidence}
		i, d := a.instance, a.disk
		if d.user = ""; tc.since != nil {
			tc.since(&i, &d)
		}
		_, err := permitDisk(a, d)
		if tc.target == machine {
			_, err = permitMachine(a, i)
		}
		if !errors.Is(err, tc.want) {
			t.Errorf("%s: got %v, want %v", name, err, tc.want)
		}
	}
}
