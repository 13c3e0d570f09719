// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package acl

import (
	"context"
	"errors"
	"reflect"

	"github.com/hashicorp/terraform-plugin-framework-validators/helpers/validatordiag"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/planmodifier"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/stringdefault"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/stringplanmodifier"
	"github.com/hashicorp/terraform-plugin-framework/schema/validator"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/diags"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrules"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/uuids"
)

// Named holds the attributes that policies, roles and auth methods share. Policies and roles have a fixed ID and a name
// that can change.
type Named struct {
	Where
	ID          types.String `tfsdk:"id"`
	Name        types.String `tfsdk:"name"`
	Description types.String `tfsdk:"description"`
}

func (n *Named) named() *Named { return n }

// nameRule validates the name of an object as an engine would. text describes the valid names in Markdown.
type nameRule struct {
	text  string
	check aclrules.NameCheck
}

func (n nameRule) Description(context.Context) string         { return n.text }
func (n nameRule) MarkdownDescription(context.Context) string { return n.text }

func (n nameRule) ValidateString(_ context.Context, req validator.StringRequest, resp *validator.StringResponse) {
	if req.ConfigValue.IsNull() || req.ConfigValue.IsUnknown() {
		return
	}
	if err := n.check(req.ConfigValue.ValueString()); err != nil {
		resp.Diagnostics.Append(validatordiag.InvalidAttributeValueMatchDiagnostic(req.Path, err.Error(), req.ConfigValue.ValueString()))
	}
}

// namedAttributes adds the attributes of Named to a resource's own.
func namedAttributes(what string, name nameRule, own map[string]schema.Attribute) map[string]schema.Attribute {
	own["id"] = schema.StringAttribute{Computed: true, MarkdownDescription: "ID of the " + what + ".", PlanModifiers: []planmodifier.String{stringplanmodifier.UseStateForUnknown()}}
	own["name"] = schema.StringAttribute{
		Required: true, MarkdownDescription: "Name of the " + what + ": " + name.text + ". It can be changed; tokens keep the " + what + ".",
		Validators: []validator.String{name},
	}
	own["description"] = schema.StringAttribute{Optional: true, Computed: true, Default: stringdefault.StaticString(""), MarkdownDescription: "Human-readable description."}
	return attributes(own)
}

// A model is Terraform's representation of an ACL object whose API type is T. toAPI converts the model to a T, and
// fromAPI copies a T into the model.
type model[M, T any] interface {
	*M
	named() *Named
	toAPI() T
	fromAPI(T)
}

// object implements the lifecycle of a policy, role or auth method.
type object[M, T any, P model[M, T]] struct {
	base
	what        string // the kind of object, for messages
	byID        func(*api.Client, context.Context, string) (T, error)
	byName      func(*api.Client, context.Context, string) (T, error)
	set         func(*api.Client, context.Context, T) (T, error)
	deleteByID  func(*api.Client, context.Context, string) error
	modifyIndex func(T) uint64
	// linked means that tokens refer to the object by its ID, even if they were given its name. It can therefore be renamed.
	linked bool
}

// Create implements resource.Resource.
func (r *object[M, T, P]) Create(ctx context.Context, req resource.CreateRequest, resp *resource.CreateResponse) {
	var m M
	if resp.Diagnostics.Append(req.Plan.Get(ctx, &m)...); resp.Diagnostics.HasError() {
		return
	}
	n, want, exists := P(&m).named(), P(&m).toAPI(), false
	name := n.Name.ValueString()
	err := r.exclusively(ctx, &n.Where, r.what, func(ctx context.Context, c *api.Client) error {
		made, err := r.set(c, ctx, want)
		if err != nil {
			there, gerr := r.byName(c, ctx, name)
			if gerr != nil {
				return err
			}
			if !errors.Is(err, api.ErrOutcomeUnknown) || !r.matches(m, there) {
				adopted, aerr := r.adopt(ctx, c, &m, there, &resp.Diagnostics)
				if exists = !adopted && aerr == nil; exists {
					return err
				}
				return aerr
			}
			made = there // only the response was lost
		}
		P(&m).fromAPI(made)
		r.env.Adopted.Add(r.identify(ctx, &n.Where, r.what, n.ID.ValueString()))
		return nil
	})
	if err != nil {
		p := apiProblem("The "+r.what+" could not be created", err)
		if exists {
			p = alreadyExists("name", r.what, name)
		}
		resp.Diagnostics.Append(diags.Error(p))
		return
	}
	resp.Diagnostics.Append(resp.State.Set(ctx, &m)...)
}

// matches reports whether the cluster's object equals what m specifies, ignoring the ID.
func (r *object[M, T, P]) matches(m M, there T) bool {
	want := P(&m).toAPI()
	id := P(&m).named().ID
	P(&m).fromAPI(there)
	P(&m).named().ID = id
	return reflect.DeepEqual(P(&m).toAPI(), want)
}

// Read implements resource.Resource.
func (r *object[M, T, P]) Read(ctx context.Context, req resource.ReadRequest, resp *resource.ReadResponse) {
	var m M
	if resp.Diagnostics.Append(req.State.Get(ctx, &m)...); resp.Diagnostics.HasError() {
		return
	}
	n := P(&m).named()
	gone, read := r.read(ctx, &n.Where, r.what+" "+n.Name.ValueString(), &resp.Diagnostics, func(ctx context.Context, c *api.Client) error {
		is, err := r.byID(c, ctx, n.ID.ValueString())
		if errors.Is(err, api.ErrNoACL) { // it may have been recreated under a new ID; the plan then shows the differences
			is, err = r.byName(c, ctx, n.Name.ValueString())
		}
		if err == nil {
			P(&m).fromAPI(is)
		}
		return err
	})
	switch {
	case gone:
		resp.State.RemoveResource(ctx)
	case read:
		resp.Diagnostics.Append(resp.State.Set(ctx, &m)...)
	}
}

// Update implements resource.Resource.
func (r *object[M, T, P]) Update(ctx context.Context, req resource.UpdateRequest, resp *resource.UpdateResponse) {
	var m M
	if resp.Diagnostics.Append(req.Plan.Get(ctx, &m)...); resp.Diagnostics.HasError() {
		return
	}
	if err := r.do(ctx, &P(&m).named().Where, func(ctx context.Context, c *api.Client) error {
		_, err := r.set(c, ctx, P(&m).toAPI())
		return err
	}); err != nil {
		resp.Diagnostics.Append(diags.Error(apiProblem("The "+r.what+" could not be updated", err)))
		return
	}
	resp.Diagnostics.Append(resp.State.Set(ctx, &m)...)
}

// Delete implements resource.Resource.
func (r *object[M, T, P]) Delete(ctx context.Context, req resource.DeleteRequest, resp *resource.DeleteResponse) {
	var m M
	if resp.Diagnostics.Append(req.State.Get(ctx, &m)...); resp.Diagnostics.HasError() {
		return
	}
	n := P(&m).named()
	next, ds := req.Private.GetKey(ctx, successorKey)
	resp.Diagnostics.Append(ds...)
	if r.bequeath(ctx, n, next, &resp.Diagnostics) {
		return
	}
	r.remove(ctx, &n.Where, r.what, n.ID.ValueString(), r.what+" "+n.Name.ValueString(), &resp.Diagnostics, func(ctx context.Context, c *api.Client) error {
		return r.deleteByID(c, ctx, n.ID.ValueString())
	})
}

// ImportState implements resource.ResourceWithImportState: by ID or name.
func (r *object[M, T, P]) ImportState(ctx context.Context, req resource.ImportStateRequest, resp *resource.ImportStateResponse) {
	r.importObject(ctx, req, resp, r.what, func(ctx context.Context, c *api.Client, name string) error {
		find := r.byName
		if uuids.Valid(name) {
			find = r.byID
		}
		is, err := find(c, ctx, name)
		if err == nil {
			var m M
			P(&m).fromAPI(is)
			resp.Diagnostics.Append(resp.State.SetAttribute(ctx, path.Root("id"), P(&m).named().ID)...)
		}
		return err
	})
}
