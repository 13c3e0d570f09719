// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package acl

import (
	"iter"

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
	return BindingRuleIn(&o), ok
}

// BindingRules returns the binding rules of an auth method.
func BindingRules(c kv.Catalog, method string) (all []api.ACLBindingRule) {
	for o := range RuleObjects(c, method) {
		all = append(all, BindingRuleIn(&o))
	}
	return all
}

// RuleObjects yields the binding rules of an auth method, or all of them if its name is empty.
func RuleObjects(c kv.Catalog, method string) iter.Seq[kv.Object] {
	if method == "" {
		return c.AllObjects(kv.ACL, RulePrefix)
	}
	return func(yield func(kv.Object) bool) {
		for o := range c.MayRefer(RulePrefix, kv.ToMethod, method) {
			if o.Session == Owner(method) && !yield(o) {
				return
			}
		}
	}
}

// BindingRuleIn returns the binding rule that an object stores.
func BindingRuleIn(o *kv.Object) api.ACLBindingRule {
	r := *kv.Decoded[api.ACLBindingRule](o)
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
