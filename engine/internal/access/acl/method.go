// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package acl

import (
	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// AuthMethod returns the auth method of a name.
func AuthMethod(c kv.Catalog, name string) (api.ACLAuthMethod, bool) {
	o, ok := c.Object(kv.ACL, MethodPrefix+name)
	m := Decode[api.ACLAuthMethod](&o)
	m.CreateIndex, m.ModifyIndex = o.CreateIndex, o.ModifyIndex
	return m, ok
}

// BindingRule returns the binding rule of an ID.
func BindingRule(c kv.Catalog, id string) (api.ACLBindingRule, bool) {
	o, ok := c.Object(kv.ACL, RulePrefix+id)
	return bindingRuleOf(&o), ok
}

// BindingRules returns the binding rules of an auth method, or all of them if its name is empty.
func BindingRules(c kv.Catalog, method string) []api.ACLBindingRule {
	all := []api.ACLBindingRule{}
	for _, o := range c.Objects(kv.ACL, RulePrefix) {
		if method == "" || o.Session == Owner(method) {
			all = append(all, bindingRuleOf(&o))
		}
	}
	return all
}

func bindingRuleOf(o *kv.Object) api.ACLBindingRule {
	r := Decode[api.ACLBindingRule](o)
	r.CreateIndex, r.ModifyIndex = o.CreateIndex, o.ModifyIndex
	return r
}

// Owner returns the value of kv.Object.Session for a token or binding rule that is deleted together with an auth method. It
// returns the empty string if method is empty.
func Owner(method string) string {
	if method == "" {
		return ""
	}
	return MethodPrefix + method
}
