// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"context"
	"testing"

	"github.com/hashicorp/terraform-plugin-framework/attr"
	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/cluster/model"
)

// copiedCA is a private state that has only caCopiedKey.
type copiedCA string

func (c copiedCA) GetKey(context.Context, string) ([]byte, diag.Diagnostics) { return []byte(c), nil }
func (copiedCA) SetKey(context.Context, string, []byte) diag.Diagnostics     { return nil }

func TestPlanCA(t *testing.T) {
	const pem = "-----BEGIN CERTIFICATE-----\n"
	null, unknown, text := types.StringNull(), types.StringUnknown(), types.StringValue
	kind := map[string]attr.Type{"ca_certificates": types.StringType, "ca_rotation": types.StringType}
	tls := func(external, rotation types.String) types.Object {
		return types.ObjectValueMust(kind, map[string]attr.Value{"ca_certificates": external, "ca_rotation": rotation})
	}
	for name, tc := range map[string]struct {
		tls         types.Object
		was, want   types.String
		plain, down bool
		copied      copiedCA
	}{
		"unchanged":             {tls: tls(null, text("1")), was: text(pem), want: text(pem)},
		"no tls block":          {tls: types.ObjectNull(kind), was: text(pem), want: text(pem)},
		"no TLS":                {tls: types.ObjectNull(kind), plain: true, want: null},
		"rotation":              {tls: tls(null, text("2")), was: text(pem), want: unknown},
		"unknown rotation":      {tls: tls(null, unknown), was: text(pem), want: unknown},
		"unknown tls":           {tls: types.ObjectUnknown(kind), was: text(pem), want: unknown},
		"incomplete rotation":   {tls: tls(null, text("1")), was: text(pem + pem), want: unknown},
		"earlier release":       {tls: tls(null, text("1")), want: unknown},
		"external":              {tls: tls(text(pem+pem), null), was: text(pem), want: text(pem + pem)},
		"all down":              {tls: tls(null, text("1")), was: text(pem), down: true, want: unknown},
		"all down, with a copy": {tls: tls(null, text("1")), was: text(pem), down: true, copied: "true", want: text(pem)},
	} {
		var ds diag.Diagnostics
		m, was, old := model.Cluster{TLS: tc.tls}, model.Cluster{CACertificate: tc.was}, spec.Cluster{CARotation: "1"}
		if !tc.down {
			was.ReadyNodes = model.ListOf(t.Context(), []string{"a"}, &ds)
		}
		if !tc.plain {
			old.TLS = &agentapi.TLS{}
		}
		if planCA(t.Context(), &m, &was, old, tc.copied, &ds); ds.HasError() || !m.CACertificate.Equal(tc.want) {
			t.Errorf("%s: planned %v, want %v: %v", name, m.CACertificate, tc.want, ds)
		}
	}
}
