// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package acl

import (
	"slices"
	"strings"

	"github.com/hashicorp/terraform-plugin-framework-validators/setvalidator"
	"github.com/hashicorp/terraform-plugin-framework-validators/stringvalidator"
	"github.com/hashicorp/terraform-plugin-framework/attr"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/setdefault"
	"github.com/hashicorp/terraform-plugin-framework/schema/validator"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/uuids"
)

// Rights holds the permissions that both tokens and roles can have.
type Rights struct {
	Policies          types.Set `tfsdk:"policies"`
	ServiceIdentities types.Set `tfsdk:"service_identities"`
	NodeIdentities    types.Set `tfsdk:"node_identities"`
	TemplatedPolicies types.Set `tfsdk:"templated_policies"`
}

// rightsAttributes adds the attributes of Rights to a resource's own.
func rightsAttributes(what string, own map[string]schema.Attribute) map[string]schema.Attribute {
	own["policies"] = names("Policies, by ID or name. With `holdfast_acl_policy.NAME.id`, the policy is created before the " + what + ". `global-management` grants all permissions.")
	own["service_identities"] = names("Names of services that the " + what + " may register. Each also allows service discovery.")
	own["node_identities"] = names("Names of nodes that the " + what + " may register.")
	own["templated_policies"] = templatedAttribute()
	return own
}

func names(text string) schema.Attribute {
	return schema.SetAttribute{
		ElementType: types.StringType, Optional: true, Computed: true, Default: setdefault.StaticValue(setOf(nil)), MarkdownDescription: text,
		Validators: []validator.Set{setvalidator.ValueStringsAre(stringvalidator.LengthAtLeast(1))},
	}
}

// apiPermissions converts the permissions to their API types.
func (m *Rights) apiPermissions() (policies []api.ACLLink, services []api.ACLServiceIdentity, nodes []api.ACLNodeIdentity, templated []api.ACLTemplatedPolicy) {
	for _, s := range sortedStrings(m.ServiceIdentities) {
		services = append(services, api.ACLServiceIdentity{ServiceName: s})
	}
	for _, s := range sortedStrings(m.NodeIdentities) {
		nodes = append(nodes, api.ACLNodeIdentity{NodeName: s})
	}
	return links(m.Policies), services, nodes, apiTemplated(m.TemplatedPolicies)
}

// setPermissions sets the permissions from the cluster's values.
func (m *Rights) setPermissions(policies []api.ACLLink, services []api.ACLServiceIdentity, nodes []api.ACLNodeIdentity, templated []api.ACLTemplatedPolicy) {
	var serviceNames, nodeNames []string
	for _, s := range services {
		serviceNames = append(serviceNames, s.ServiceName)
	}
	for _, n := range nodes {
		nodeNames = append(nodeNames, n.NodeName)
	}
	m.Policies, m.ServiceIdentities, m.NodeIdentities = linkSet(m.Policies, policies), setOf(serviceNames), setOf(nodeNames)
	m.TemplatedPolicies = templatedSet(m.TemplatedPolicies, templated)
}

// sortedStrings returns the sorted elements of a set.
func sortedStrings(set types.Set) (all []string) {
	for _, v := range set.Elements() {
		if s, ok := v.(types.String); ok {
			all = append(all, s.ValueString())
		}
	}
	slices.Sort(all)
	return all
}

func setOf(all []string) types.Set {
	values := make([]attr.Value, len(all))
	for i, s := range all {
		values[i] = types.StringValue(s)
	}
	return types.SetValueMust(types.StringType, values)
}

// links converts a set of policy or role references, each an ID or a name, to API links.
func links(set types.Set) (all []api.ACLLink) {
	for _, s := range sortedStrings(set) {
		if uuids.Valid(s) {
			all = append(all, api.ACLLink{ID: s})
		} else {
			all = append(all, api.ACLLink{Name: s})
		}
	}
	return all
}

// builtIn is the ID prefix of the built-in policies.
const builtIn = "00000000-0000-0000-0000-"

// linkSet converts links to a set, and spells each as the previous set did: by ID or by name. New links appear by name.
// After an import there is no previous set, so all but the built-in policies appear by ID, as in most configurations.
func linkSet(was types.Set, links []api.ACLLink) types.Set {
	known := sortedStrings(was)
	var all []string
	for _, l := range links {
		n := len(all)
		for _, s := range []string{l.ID, l.Name} {
			if slices.Contains(known, s) {
				all = append(all, s)
			}
		}
		switch {
		case len(all) > n:
		case was.IsNull() && !strings.HasPrefix(l.ID, builtIn):
			all = append(all, l.ID)
		default:
			all = append(all, l.Name)
		}
	}
	return setOf(all)
}
