// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"slices"
	"testing"

	"github.com/hashicorp/terraform-plugin-framework/attr"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/machines"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
)

func TestBackupAccess(t *testing.T) {
	null, unknown, text := types.StringNull(), types.StringUnknown(), types.StringValue
	gce := func(account types.String) types.Object {
		return types.ObjectValueMust(map[string]attr.Type{"service_account": types.StringType}, map[string]attr.Value{"service_account": account})
	}
	backup := func(to string, file types.String) types.Object {
		return types.ObjectValueMust(map[string]attr.Type{"destination": types.StringType, "credentials_file": types.StringType},
			map[string]attr.Value{"destination": text(to), "credentials_file": file})
	}
	for name, tc := range map[string]struct {
		m    model
		want []string
	}{
		"no credentials":     {model{GCE: gce(null), Backup: backup("gs://b", null)}, []string{"backup.destination"}},
		"a restore":          {model{GCE: gce(null), RestoreFrom: text("gs://b")}, []string{"restore_from"}},
		"an account":         {model{GCE: gce(text("a@p")), Backup: backup("gs://b", null)}, nil},
		"an unknown account": {model{GCE: gce(unknown), Backup: backup("gs://b", null)}, nil},
		"an unknown gce":     {model{GCE: types.ObjectUnknown(nil), Backup: backup("gs://b", null)}, nil},
		"a file":             {model{GCE: gce(null), Backup: backup("gs://b", text("/etc/key"))}, nil},
		"S3":                 {model{GCE: gce(null), Backup: backup("s3://b", null)}, nil},
		"another platform":   {model{Backup: backup("gs://b", null)}, nil},
	} {
		var got []string
		for _, p := range tc.m.backupAccess() {
			got = append(got, p.Field)
		}
		if !slices.Equal(got, tc.want) {
			t.Errorf("%s: warnings for %v, want %v", name, got, tc.want)
		}
	}
}

func TestBootDisksLost(t *testing.T) {
	type observed = map[string]platform.Machine
	bare, running := platform.Machine{}, platform.Machine{Stores: make([]platform.Directory, 1)}
	for name, tc := range map[string]struct {
		cloud    *machines.Cluster
		machines observed
		want     bool
	}{
		"not observed":    {&machines.Cluster{}, nil, false},
		"all deleted":     {&machines.Cluster{}, observed{}, true},
		"one is stopped":  {&machines.Cluster{}, observed{"a": bare}, false},
		"all reinstalled": {nil, observed{"a": bare, "b": bare}, true},
		"one is left":     {nil, observed{"a": bare, "b": running}, false},
	} {
		want := spec.Cluster{Cloud: tc.cloud, Nodes: map[string]spec.Node{"a": {}, "b": {}}}
		if got := bootDisksLost(want, map[string]bool{"a": true, "b": true}, tc.machines); got != tc.want {
			t.Errorf("%s: %t, want %t", name, got, tc.want)
		}
	}
}

func TestProtected(t *testing.T) {
	for name, tc := range map[string]struct {
		inState bool
		hold    *platform.Ownership
		loss    *platform.Loss
		want    bool
	}{
		"not protected":                    {hold: &platform.Ownership{}},
		"protected by another state":       {hold: &platform.Ownership{Protected: true}, want: true},
		"all data is lost":                 {inState: true, hold: &platform.Ownership{Protected: true}, loss: &platform.Loss{}},
		"a disk is back":                   {inState: true, hold: &platform.Ownership{Protected: true}, want: true},
		"a disk is back, without a hold":   {inState: true, want: true},
		"a disk is back, with an old hold": {inState: true, hold: &platform.Ownership{}, want: true},
	} {
		if got := protected(tc.inState, tc.hold, tc.loss); got != tc.want {
			t.Errorf("%s: %t, want %t", name, got, tc.want)
		}
	}
}
