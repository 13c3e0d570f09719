// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import (
	"testing"

	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/tfsdk"
	"github.com/hashicorp/terraform-plugin-framework/types"
	"github.com/hashicorp/terraform-plugin-go/tftypes"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/config"
)

func TestServerLocation(t *testing.T) {
	const servers, all = "ssh:a=ops@10.0.0.1", "ssh:a=ops@10.0.0.1,old=ops@10.0.0.2"
	ctx := t.Context()
	state := tfsdk.State{Schema: Schema(ctx)}
	state.Raw = tftypes.NewValue(state.Schema.Type().TerraformType(ctx), nil)
	ds := state.SetAttribute(ctx, path.Root("ssh"), config.SSH{User: new("ops"), Port: 22})
	ds.Append(state.SetAttribute(ctx, path.Root("nodes"), map[string]config.Node{
		"a": {Address: new("10.0.0.1")}, "old": {Address: new("10.0.0.2"), Server: new(false)}, "new": {Server: new(false)},
	})...)
	ds.Append(state.SetAttribute(ctx, path.Root("nodes").AtMapKey("new").AtName("address"), types.StringUnknown())...)
	ds.Append(state.SetAttribute(ctx, path.Root("nodes").AtMapKey("a").AtName("reboot_trigger"), types.StringUnknown())...)
	var m Cluster
	ds.Append(state.Get(ctx, &m)...)
	for previous, want := range map[string]string{"": servers, servers: servers, all: all} {
		if got := m.ServerLocation(ctx, types.StringValue(previous), &ds); got.ValueString() != want || ds.HasError() {
			t.Errorf("after %q: got %v, want %s (%v)", previous, got, want, ds)
		}
	}
}
