// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package steps

import (
	"os"
	"strings"
	"testing"

	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/tfsdk"
	"github.com/hashicorp/terraform-plugin-framework/types"
	"github.com/hashicorp/terraform-plugin-go/tftypes"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/provision/upload"
)

func TestPlanSums(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.WriteFile("here", []byte("x"), 0o644); err != nil {
		t.Fatal(err)
	}
	source, err := upload.Read(t.Context(), agentapi.Step{File: &agentapi.FileStep{Source: "here", Path: "/a"}})
	if err != nil {
		t.Fatal(err)
	}
	s := schema.Schema{Attributes: map[string]schema.Attribute{"provision": OnNodes(""), SumsName: SumsAttribute()}}
	parse := func(text string) tftypes.Value { // "?" is unknown
		v, err := tftypes.ValueFromJSON([]byte(text), s.Type().TerraformType(t.Context())) //nolint:staticcheck // it is the only decoder of JSON
		if err != nil {
			t.Fatal(err)
		}
		v, _ = tftypes.Transform(v, func(_ *tftypes.AttributePath, v tftypes.Value) (tftypes.Value, error) {
			if v.Equal(tftypes.NewValue(tftypes.String, "?")) {
				return tftypes.NewValue(tftypes.String, tftypes.UnknownValue), nil
			}
			return v, nil
		})
		return v
	}
	const (
		here = `{"name": "a", "file": {"path": "/a", "source": "here"}}`
		gone = `{"name": "b", "file": {"path": "/b", "source": "gone"}}`
	)
	for name, tc := range map[string]struct {
		steps, prior, want, says string
	}{
		"no upload":               {steps: `{"name": "?", "shell": {"script": "?"}}, {"name": "f", "file": {"path": "?", "content": ""}}`, want: "<null>"},
		"a source":                {steps: here, want: `{"a":"SUM"}`},
		"another unknown value":   {steps: strings.Replace(here, `"path"`, `"owner": "?", "path"`, 1), want: `{"a":"SUM"}`},
		"a changed source":        {steps: here, prior: here, want: `{"a":"SUM"}`},
		"an unknown source":       {steps: here + ", " + strings.Replace(gone, "gone", "?", 1), want: "<unknown>"},
		"an unknown script":       {steps: `{"name": "s", "shell": {"scripts": ["gone", "?"]}}`, want: `{"s":<unknown>}`},
		"a source to be written":  {steps: here + ", " + strings.Replace(gone, `"file"`, `"generated_by": "?", "file"`, 1), want: `{"a":"SUM","b":<unknown>}`},
		"a missing source":        {steps: gone, says: "Error generated_by"},
		"a missing script":        {steps: `{"name": "s", "shell": {"scripts": ["gone"]}}`, says: "Error no such file"},
		"an applied one is gone":  {steps: gone, prior: gone, want: `{"b":"last"}`, says: "Warning files of the last apply"},
		"a misspelled new source": {steps: strings.Replace(gone, "gone", "gnoe", 1), prior: gone, says: "Error gnoe"},
	} {
		t.Run(name, func(t *testing.T) {
			req := resource.ModifyPlanRequest{Plan: tfsdk.Plan{Schema: s, Raw: parse(`{"provision": [` + tc.steps + `]}`)}, State: tfsdk.State{Schema: s, Raw: parse("null")}}
			if tc.prior != "" {
				req.State.Raw = parse(`{"provision": [` + tc.prior + `], "provision_sha256": {"a": "last", "b": "last"}}`)
			}
			resp := resource.ModifyPlanResponse{Plan: req.Plan}
			warnings := PlanSums(t.Context(), &req, &resp)
			said := ""
			for _, d := range append(warnings, resp.Diagnostics...) {
				said += d.Severity().String() + " " + d.Detail()
			}
			severity, words, _ := strings.Cut(tc.says, " ")
			if (said == "") != (tc.says == "") || !strings.HasPrefix(said, severity) || !strings.Contains(said, words) {
				t.Errorf("diagnostics %q, want %q", said, tc.says)
			}
			var sums types.Map
			resp.Plan.GetAttribute(t.Context(), path.Root(SumsName), &sums)
			if got := strings.ReplaceAll(sums.String(), source.Sum, "SUM"); tc.want != "" && (got != tc.want || !req.Plan.Raw.Equal(resp.Plan.Raw)) {
				t.Errorf("got %s, want %s in both plans", got, tc.want)
			}
		})
	}
}
