// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package spelling

import (
	"testing"

	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/tfsdk"
	"github.com/hashicorp/terraform-plugin-go/tfprotov6"
	"github.com/hashicorp/terraform-plugin-go/tftypes"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/cluster/model"
)

// TestKeep checks that a plan keeps the state's value if, and only if, the configured one means the same.
func TestKeep(t *testing.T) {
	const link = "https://www.googleapis.com/compute/v1/projects/p/"
	schema := model.Schema(t.Context())
	value := func(gce, node string) tftypes.Value {
		text := `{"gce": {` + gce + `"project": "p"}, "nodes": {"a": {` + node + `}}}`
		v, err := tfprotov6.RawState{JSON: []byte(text)}.Unmarshal(schema.Type().TerraformType(t.Context()))
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
	for _, tc := range []struct {
		attribute, was, now string
		node, same          bool
	}{
		{attribute: "image", was: `"projects/debian-cloud/global/images/family/debian-12"`, now: `"debian-cloud/debian-12"`, same: true},
		{attribute: "image", was: `"global/images/one"`, now: `"` + link + `global/images/one"`, node: true, same: true},
		{attribute: "image", was: `"global/images/one"`, now: `"` + link + `global/images/two"`},
		{attribute: "network", was: `"default"`, now: `"` + link + `global/networks/default"`, same: true},
		{attribute: "network", was: `"default"`, now: `"projects/host/global/networks/default"`},
		{attribute: "subnetwork", was: `"projects/p/regions/us-east4/subnetworks/s"`, now: `"s"`, node: true, same: true},
		{attribute: "subnetwork", was: `"s"`, now: `"projects/host/regions/us-east4/subnetworks/s"`, node: true},
		{attribute: "scopes", was: `["storage-rw", "trace"]`, now: `["trace", "https://www.googleapis.com/auth/devstorage.read_write"]`, same: true},
		{attribute: "scopes", was: `["storage-rw"]`, now: `["storage-ro"]`},
		{attribute: "scopes", was: `null`, now: `[]`}, // Terraform does not allow null for a configured value
		{attribute: "service_account", was: `"node@p.iam.gserviceaccount.com"`, now: `"serviceAccount:node@p.iam.gserviceaccount.com"`, same: true},
		{attribute: "service_account", was: `"1-compute@developer.gserviceaccount.com"`, now: `"default"`}, // it may be another project's
		{attribute: "service_account", was: `"node@p.iam.gserviceaccount.com"`, now: `"default"`},
		{attribute: "public_key", was: `"ssh-ed25519 A me"`, now: `"ssh-ed25519 A me\n"`, same: true},
		{attribute: "zones", was: `["us-east4-a", "us-east4-b"]`, now: `["` + link + `zones/us-east4-a", "us-east4-b"]`, same: true},
		{attribute: "zones", was: `["us-east4-a", "us-east4-b"]`, now: `["us-east4-b", "us-east4-a"]`},
		{attribute: "instance_groups", was: `["zones/z/instanceGroups/g"]`, now: `["` + link + `zones/z/instanceGroups/g"]`, same: true},
	} {
		with := func(text string) tftypes.Value {
			if text = `"` + tc.attribute + `": ` + text; tc.node {
				return value("", text)
			}
			return value(text+", ", "")
		}
		req := resource.ModifyPlanRequest{State: tfsdk.State{Schema: schema, Raw: with(tc.was)}, Plan: tfsdk.Plan{Schema: schema, Raw: with(tc.now)}}
		resp := &resource.ModifyPlanResponse{Plan: req.Plan}
		Keep(t.Context(), &req, resp)
		want := with(tc.now)
		if tc.same {
			want = with(tc.was)
		}
		if !resp.Plan.Raw.Equal(want) || !req.Plan.Raw.Equal(want) || resp.Diagnostics.HasError() {
			t.Errorf("%s: %s → %s: same should be %t; %v", tc.attribute, tc.was, tc.now, tc.same, resp.Diagnostics)
		}
	}
}
