// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import (
	"maps"
	"reflect"
	"sync"

	"github.com/hashicorp/terraform-plugin-framework-validators/int64validator"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/schema/validator"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/config"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/optiondoc"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/validate"
)

// optionAttributes are the attributes of options.Options. They have no defaults, so that an omitted one stays null.
// All callers share the result, including its nested maps, and must not modify it.
var optionAttributes = sync.OnceValue(func() map[string]schema.Attribute {
	return attributesOf(reflect.TypeFor[options.Options]())
})

// clusterOptionAttributes omits those that only a pool has.
func clusterOptionAttributes() map[string]schema.Attribute {
	all := maps.Clone(optionAttributes())
	for f := range reflect.TypeFor[options.Options]().Fields() {
		if f.Tag.Get("on") == "pools" {
			delete(all, f.Tag.Get("tfsdk"))
		}
	}
	return all
}

// attributesOf derives attributes from the tags of a struct. spec.Contradictions validates their values; the validators
// here only reject zero values, which would mean "omitted".
func attributesOf(t reflect.Type) map[string]schema.Attribute {
	all := map[string]schema.Attribute{}
	for f := range t.Fields() {
		text, required := optiondoc.Describe(f.Tag), f.Tag.Get("required") == "true"
		var a schema.Attribute
		switch kind := f.Type.Kind(); {
		case kind == reflect.String:
			a = schema.StringAttribute{Optional: !required, Required: required, MarkdownDescription: text, Validators: []validator.String{validate.Text(config.NotEmpty)}}
		case kind == reflect.Int:
			a = schema.Int64Attribute{Optional: !required, Required: required, MarkdownDescription: text, Validators: []validator.Int64{int64validator.NoneOf(0)}}
		case f.Type == reflect.TypeFor[*bool]():
			a = schema.BoolAttribute{Optional: true, MarkdownDescription: text}
		case f.Type == reflect.TypeFor[[]string]():
			a = schema.ListAttribute{ElementType: types.StringType, Optional: !required, Required: required, MarkdownDescription: text}
		case f.Type == reflect.TypeFor[map[string]string]():
			a = schema.MapAttribute{ElementType: types.StringType, Optional: true, MarkdownDescription: text}
		case kind == reflect.Slice:
			a = schema.ListNestedAttribute{Optional: true, MarkdownDescription: text, NestedObject: schema.NestedAttributeObject{Attributes: attributesOf(f.Type.Elem())}}
		default:
			a = schema.SingleNestedAttribute{Optional: true, MarkdownDescription: text, Attributes: attributesOf(f.Type)}
		}
		all[f.Tag.Get("tfsdk")] = a
	}
	return all
}

func gossipKeyAttribute() schema.Attribute {
	return schema.StringAttribute{Optional: true, Sensitive: true, WriteOnly: true,
		MarkdownDescription: "Key that encrypts gossip, from `holdfast keygen`. It is in no plan or state, and may be ephemeral. Requires `gossip_key_version`, " +
			"and Terraform 1.11 or OpenTofu 1.11. With TLS, gossip is encrypted without it."}
}

func dnsTokenAttribute() schema.Attribute {
	return schema.StringAttribute{Optional: true, Sensitive: true, WriteOnly: true,
		MarkdownDescription: "Secret of the ACL token with which every node [answers DNS queries](../guides/services.md#a-token-for-dns), a UUID. " +
			"It is in no plan or state, and may be ephemeral. Requires `dns_token_version`, and Terraform 1.11 or OpenTofu 1.11."}
}
