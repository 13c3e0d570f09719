// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/clustertest"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/machines"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
)

func TestPlatformErrorsWithUnknownValues(t *testing.T) {
	shrinks := fmt.Errorf("disk a: %w", platform.ImmutableError("a disk cannot shrink"))
	noImage := errors.New("the image does not exist")
	for _, tc := range []struct {
		err     error
		unknown string
		refused bool
	}{
		{shrinks, "gce.image", true},
		{shrinks, "stores.0.disk.size_gb", false},
		{noImage, "gce.image", false},
		{noImage, "gce.labels.team", true},
		{noImage, "backup.destination", true},
	} {
		f := Update{Unknown: spec.Unknown{tc.unknown}}.CheckPlatform(Observation{PlatformErrs: []error{tc.err}})
		if (len(f.Errors) == 1) != tc.refused || len(f.Errors)+len(f.Warnings) != 1 {
			t.Errorf("%v with an unknown %s: %+v", tc.err, tc.unknown, f)
		}
	}
}

func TestOnlyDependentStepsAreMarked(t *testing.T) {
	d := clustertest.ThreeNodes()
	u := Update{Old: d, Want: d, Unknown: spec.Unknown{"backup.destination", "nodes.d.voter"}}
	got := u.unknownNotice(Operations{
		{Kind: KindSpec, Node: "a", Text: specPrefix + "domain: x → y"},
		{Kind: KindRestart, Node: "a", Text: "restart", Reasons: []string{"backup.destination"}},
		{Kind: KindJoin, Node: "e", Text: "join"},
		{Kind: KindJoin, Node: "d", Text: "join"},
	}).Why
	const want = `
  node a: spec: domain: x → y
  node a: restart (depends on backup.destination)
  node e: join
  node d: join (depends on nodes.d.voter)`
	if !strings.HasSuffix(got, want) {
		t.Errorf("got:\n%s\nwant it to end with:%s", got, want)
	}
}

func TestWorstCase(t *testing.T) {
	d := clustertest.ThreeNodes()
	d.Cloud = &machines.Cluster{}
	for path, want := range map[string]string{
		"gce":             "replace every machine",
		"gce.labels.team": "restarts nothing",
		"nodes":           "are removed",
		"nodes.a":         "its store",
		"nodes.a.image":   "replace its machine",
		"nodes.a.voter":   "its vote",
		"nodes.d.zone":    "only the new node",
		"reboot_trigger":  "reboot every machine",
		"domain":          "restart every engine",
	} {
		got := Update{Old: d, Want: d}.worstCase(path)
		if !strings.Contains(got, want) {
			t.Errorf("%s: %q, want %q", path, got, want)
		}
	}
}
