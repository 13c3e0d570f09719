// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agent

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

func TestInvalidRecipientIsRefused(t *testing.T) {
	spec := twoStores()
	spec.Cluster.ID, spec.BindAddress = machineSpec().Cluster.ID, "127.0.0.1"
	spec.Servers = []agentapi.Server{{Name: "a", Address: "127.0.0.1:8300", Voter: true}}
	spec.Backup = &options.Backup{Destination: "s3://backups", Recipients: "age1mistyped"}
	_, err := newAgent(Options{Dir: t.TempDir()}).PutSpec(t.Context(), spec, nil, true)
	if e, ok := errors.AsType[*problem.Cause](err); !ok || e.Field != "backup.recipients" {
		t.Errorf("got %v", err)
	}
}

// A dry run reports problems with the backup directory, so that they appear in a plan. The test fails without the call
// in acceptLocked.
func TestBackupDirectory(t *testing.T) {
	dir := t.TempDir()
	a := newAgent(Options{Dir: filepath.Join(dir, "agent")})
	spec := twoStores()
	for i := range spec.Stores {
		spec.Stores[i].Path, spec.Stores[i].Disk = filepath.Join(dir, "store", string(rune('1'+i))), nil
	}
	for destination, want := range map[string]string{
		"":                        "",
		"s3://backups":            "",
		"file:///proc":            "", // a different device
		"file://" + dir + "/none": "the backup directory is missing: " + dir + "/none does not exist",
		"file://" + dir:           "backups share a disk with a store: " + dir + " and the store " + dir + "/store/1 are both on device",
	} {
		if spec.Backup = nil; destination != "" {
			b := options.Backup{Destination: destination}.WithDefaults()
			spec.Backup = &b
		}
		res, err := a.acceptLocked(t.Context(), spec, nil, true)
		if err != nil {
			t.Fatal(err)
		}
		var got []agentapi.Problem
		for _, p := range res.Problems {
			if strings.Contains(p.What, "backup") {
				got = append(got, p)
			}
		}
		if want == "" && len(got) == 0 {
			continue
		}
		if want == "" || len(got) != 1 || !strings.HasPrefix(got[0].What+": "+got[0].Why, want) || !got[0].Beside || got[0].Next == "" {
			t.Errorf("%q: %+v, want %q", destination, got, want)
		}
	}
}
