// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package env

import (
	"context"
	"fmt"
	"slices"

	"github.com/hashicorp/terraform-plugin-framework-validators/listvalidator"
	"github.com/hashicorp/terraform-plugin-framework/attr"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/schema/validator"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/backupcrypt"
)

// RecipientsAttribute is an optional list of age public keys. An empty list is an error, because it would disable encryption.
func RecipientsAttribute(description string) schema.Attribute {
	return schema.ListAttribute{ElementType: types.StringType, Optional: true, MarkdownDescription: description,
		Validators: []validator.List{listvalidator.SizeAtLeast(1), recipients{}}}
}

type recipients struct{}

func (recipients) Description(context.Context) string { return "age public keys" }

func (v recipients) MarkdownDescription(ctx context.Context) string { return v.Description(ctx) }

func (recipients) ValidateList(_ context.Context, req validator.ListRequest, resp *validator.ListResponse) {
	elements := req.ConfigValue.Elements()
	if slices.ContainsFunc(elements, attr.Value.IsUnknown) {
		return
	}
	keys := make([]string, len(elements))
	for i, e := range elements {
		key, _ := e.(types.String) // as ElementType
		keys[i] = key.ValueString()
	}
	if err := backupcrypt.CheckRecipients(keys); err != nil {
		resp.Diagnostics.AddAttributeError(req.Path, "Invalid recipients", fmt.Sprintf("%s: %v.", req.Path, err))
	}
}
