// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package ssh

import (
	"encoding/base64"
	"errors"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
)

// A reinstalled machine is recognized as the node whose store it has, and as no other node.
func TestReinstalledMachine(t *testing.T) {
	identity := base64.StdEncoding.EncodeToString([]byte(`{"format":"holdfast-store","version":1,"identity":{"cluster":"orders","cluster_id":"id-1","node":"a"}}`))
	f, err := parseLook("10.0.0.1", []byte("holdfast: disks=bm8gSlNPTg== "+identity+"\nholdfast: complete=yes\n"))
	if err != nil || len(f.disks) != 1 {
		t.Fatalf("%+v, %v", f, err)
	}
	cluster := agentapi.Cluster{Name: "orders", ID: "id-1"}
	for _, tc := range []struct {
		expected, node string
		want           error
	}{
		{"id-1", "a", nil},
		{"id-1", "b", errBlank},
		{"id-2", "a", errBlank},
		{"", "a", errBlank},
	} {
		f.disk = f.own(tc.expected, tc.node)
		if err := f.checkUsableAs(cluster, platform.Node{Name: tc.node, Known: true}, nil); !errors.Is(err, tc.want) {
			t.Errorf("expected is %q, node %s: %v, want %v", tc.expected, tc.node, err, tc.want)
		}
		whose, ok, err := answers{tc.node: {inspection: f}}.owningCluster()
		if ok != (tc.want == nil) || ok && whose != cluster || err != nil {
			t.Errorf("expected is %q, node %s: it holds %v, %t, %v", tc.expected, tc.node, whose, ok, err)
		}
	}
}
