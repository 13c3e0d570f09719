// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import (
	"slices"
	"testing"

	"github.com/hashicorp/terraform-plugin-framework/attr"
	"github.com/hashicorp/terraform-plugin-framework/types"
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
		m    Cluster
		want []string
	}{
		"no credentials":     {Cluster{GCE: gce(null), Backup: backup("gs://b", null)}, []string{"backup.destination"}},
		"a restore":          {Cluster{GCE: gce(null), RestoreFrom: text("gs://b")}, []string{"restore_from"}},
		"an account":         {Cluster{GCE: gce(text("a@p")), Backup: backup("gs://b", null)}, nil},
		"an unknown account": {Cluster{GCE: gce(unknown), Backup: backup("gs://b", null)}, nil},
		"an unknown gce":     {Cluster{GCE: types.ObjectUnknown(nil), Backup: backup("gs://b", null)}, nil},
		"a file":             {Cluster{GCE: gce(null), Backup: backup("gs://b", text("/etc/key"))}, nil},
		"S3":                 {Cluster{GCE: gce(null), Backup: backup("s3://b", null)}, nil},
		"another platform":   {Cluster{Backup: backup("gs://b", null)}, nil},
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
