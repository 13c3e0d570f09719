// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package steps

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"reflect"
	"slices"

	"github.com/hashicorp/terraform-plugin-framework/attr"
	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/provision/upload"
	config "github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/config/steps"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/diags"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// SumsName is the name of the attribute that has the hashes of the steps' local files.
const SumsName = "provision_sha256"

// SumsAttribute returns the schema of SumsName.
func SumsAttribute() schema.Attribute {
	return schema.MapAttribute{ElementType: types.StringType, Computed: true,
		MarkdownDescription: "For each step with `source` or `scripts`, by name: a SHA-256 of the names, modes and contents of its local files."}
}

// WithSums returns a copy of steps with the hashes in a value of SumsName.
func WithSums(steps []agentapi.Step, value types.Map) []agentapi.Step {
	return config.WithSums(steps, sumsOf(value))
}

func sumsOf(value types.Map) map[string]string {
	sums := map[string]string{}
	for name, element := range value.Elements() {
		sum, _ := element.(types.String)
		sums[name] = sum.ValueString()
	}
	return sums
}

// PlanSums hashes the local files of the steps, and sets SumsName in the plans of both req and resp. It adds its errors to
// resp, and returns its warnings.
//
// Terraform plans again during the apply, and stops before it changes the resource if a known hash differs then.
func PlanSums(ctx context.Context, req *resource.ModifyPlanRequest, resp *resource.ModifyPlanResponse) (warnings diag.Diagnostics) {
	if req.Plan.Raw.IsNull() {
		return nil
	}
	ds := &resp.Diagnostics
	var planned, prior types.List
	var recorded types.Map
	ds.Append(req.Plan.GetAttribute(ctx, path.Root("provision"), &planned)...)
	if !req.State.Raw.IsNull() {
		ds.Append(req.State.GetAttribute(ctx, path.Root("provision"), &prior)...)
		ds.Append(req.State.GetAttribute(ctx, path.Root(SumsName), &recorded)...)
	}
	sums, priorSums := map[string]attr.Value{}, sumsOf(recorded)
	keysKnown := !planned.IsUnknown()
	for i, element := range planned.Elements() {
		l := localOf(element)
		keysKnown = keysKnown && !l.undecided
		switch {
		case l.undecided, !l.step.Uploads():
			continue
		case l.postponed:
			sums[l.step.Name] = types.StringUnknown()
			continue
		}
		source, err := upload.Read(ctx, l.step)
		if err == nil {
			sums[l.step.Name] = types.StringValue(source.Sum)
			continue
		}
		p := l.unreadable(i, err)
		unchanged := slices.ContainsFunc(prior.Elements(), func(was attr.Value) bool { return reflect.DeepEqual(l, localOf(was)) })
		if last := priorSums[l.step.Name]; last != "" && unchanged && errors.Is(err, fs.ErrNotExist) {
			// An error would block a destroy, and a drift check on a runner that has not built the files.
			sums[l.step.Name] = types.StringValue(last)
			p.Next = "The plan assumes the files of the last apply. An apply that may run provisioning steps fails without them."
			warnings.Append(diags.Warning(p))
			continue
		}
		ds.Append(diags.Error(p))
	}
	value := types.MapValueMust(types.StringType, sums)
	switch {
	case !keysKnown:
		value = types.MapUnknown(types.StringType)
	case len(sums) == 0: // as in the states of releases without uploads
		value = types.MapNull(types.StringType)
	}
	ds.Append(req.Plan.SetAttribute(ctx, path.Root(SumsName), value)...)
	ds.Append(resp.Plan.SetAttribute(ctx, path.Root(SumsName), value)...)
	return warnings
}

// local is the part of a step that determines the hash of its local files.
type local struct {
	step        agentapi.Step
	generatedBy string
	// undecided is set if the step's name, or whether it uploads, is not known yet. postponed is set if another value is not.
	undecided, postponed bool
}

func localOf(value attr.Value) (l local) {
	text := func(v attr.Value, unknown *bool) string {
		s, _ := v.(types.String)
		*unknown = *unknown || s.IsUnknown()
		return s.ValueString()
	}
	step, _ := value.(types.Object)
	parts := step.Attributes()
	file, _ := parts["file"].(types.Object)
	shell, _ := parts["shell"].(types.Object)
	scripts, _ := shell.Attributes()["scripts"].(types.List)
	l.undecided = step.IsUnknown() || file.IsUnknown() || shell.IsUnknown() || scripts.IsUnknown()
	l.generatedBy = text(parts["generated_by"], &l.postponed)
	l.step.Shell = &agentapi.ShellStep{}
	for _, script := range scripts.Elements() {
		l.step.Shell.Scripts = append(l.step.Shell.Scripts, text(script, &l.postponed))
	}
	if f := file.Attributes(); !file.IsNull() {
		l.step.File = &agentapi.FileStep{Source: text(f["source"], &l.undecided), Path: text(f["path"], &l.postponed), Mode: text(f["mode"], &l.postponed)}
	}
	if l.step.Uploads() {
		l.step.Name = text(parts["name"], &l.undecided)
	}
	return l
}

// unreadable describes why the files of the step at an index cannot be read.
func (l local) unreadable(index int, err error) problem.Error {
	p := problem.From("The local files of a step cannot be read", err, "")
	p.Field = fmt.Sprintf("provision.%d.shell.scripts", index)
	if l.step.File != nil {
		p.Field = fmt.Sprintf("provision.%d.file.source", index)
	}
	if errors.Is(err, fs.ErrNotExist) {
		p.Next = "A relative path starts at Terraform's working directory, so begin it with ${path.module}. " +
			"If another resource writes the files, set the step's generated_by to that resource's id."
	}
	return p
}
