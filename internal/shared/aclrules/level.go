// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package aclrules

import (
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/formatlevel"
)

// The functions of this file return the lowest format level at which a part of an ACL object may be stored, or 0 if its
// content needs no later level than its kind. A server below that level would ignore the part, or refuse the whole object.

func levelIf(needed bool) uint64 {
	if needed {
		return formatlevel.V11
	}
	return 0
}

// RulesLevel returns the level for the rules of a policy.
func RulesLevel(text string) uint64 {
	p, _ := parse(text) // an invalid policy has no rules
	return levelIf(p.respelled || len(p.ignored) > 0)
}

// TemplatesLevel returns the level for the templated policies of a token or role.
func TemplatesLevel(policies []api.ACLTemplatedPolicy) uint64 { return levelIf(len(policies) > 0) }

// MethodLevel returns the level for an auth method.
func MethodLevel(m *api.ACLAuthMethod) uint64 {
	ttl, _ := time.ParseDuration(m.MaxTokenTTL) // 0 if it is not set
	return levelIf(ttl > 24*time.Hour)
}

// BindingLevel returns the level for a binding rule.
func BindingLevel(r *api.ACLBindingRule) uint64 {
	hasSlash := r.BindType == api.BindPolicy && strings.Contains(strings.TrimPrefix(r.BindName, BuiltinPrefix), "/")
	return levelIf(hasSlash || r.BindType == api.BindTemplatedPolicy || r.BindVars != api.ACLTemplateVariables{})
}
