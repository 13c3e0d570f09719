// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package provider_test

import (
	"strings"
	"testing"

	"github.com/hashicorp/terraform-plugin-go/tfprotov6"
	"github.com/hashicorp/terraform-plugin-go/tftypes"
)

// TestUnrevokedCertificate destroys a certificate while its unprotected cluster has no leader. That must not block the cluster's
// destruction, but a replacement must fail, which it does not without clusterStaysKey.
func TestUnrevokedCertificate(t *testing.T) {
	const name = "holdfast_client_certificate"
	v := newValues(t)
	schema := v.schemas["holdfast_cluster"]
	cluster, _ := schema.ValueType().(tftypes.Object)
	v.make("holdfast_cluster", cluster, v.object(schema.Block.Attributes, cluster, map[string]any{"name": "orders", "deletion_protection": false,
		"ssh": map[string]any{"user": "ops"}, "nodes": map[string]any{"a": map[string]any{"address": "10.0.0.1"}}}))
	v.farm.with("a", func(*machine) { v.farm.unset = true })

	kind, _ := v.schemas[name].ValueType().(tftypes.Object)
	none := tftypes.NewValue(kind, nil)
	config := v.object(v.schemas[name].Block.Attributes, kind, map[string]any{"location": "ssh:a=ops@10.0.0.1", "name": "app"})
	state := with(config, "renewed_certificates", tftypes.NewValue(tftypes.Map{ElementType: tftypes.String},
		map[string]tftypes.Value{"00": tftypes.NewValue(tftypes.String, "2999-01-01T00:00:00Z")}))
	replacing := func(config tftypes.Value) []byte {
		resp, err := v.server.PlanResourceChange(t.Context(), &tfprotov6.PlanResourceChangeRequest{TypeName: name,
			Config: dynamic(t, kind, config), PriorState: dynamic(t, kind, none), ProposedNewState: dynamic(t, kind, config)})
		if err != nil {
			t.Fatal(err)
		}
		return resp.PlannedPrivate
	}
	destroy := func(private []byte) *tfprotov6.ApplyResourceChangeResponse {
		resp, err := v.server.ApplyResourceChange(t.Context(), &tfprotov6.ApplyResourceChangeRequest{TypeName: name,
			Config: dynamic(t, kind, none), PriorState: dynamic(t, kind, state), PlannedState: dynamic(t, kind, none), PlannedPrivate: private})
		if err != nil {
			t.Fatal(err)
		}
		return resp
	}

	failed := destroy(replacing(config))
	if !strings.Contains(refusals(failed.Diagnostics), "could not be revoked") {
		t.Errorf("a replacement reports: %s", show(failed.Diagnostics))
	}
	for what, private := range map[string][]byte{
		"a destruction after that failure": failed.Private,
		"a replacement with the cluster":   replacing(with(config, "cluster_id", tftypes.NewValue(tftypes.String, tftypes.UnknownValue))),
	} {
		if ds := destroy(private).Diagnostics; refusals(ds) != "" || !strings.Contains(show(ds), "holdfast settings set") {
			t.Errorf("%s reports: %s", what, show(ds))
		}
	}
}
