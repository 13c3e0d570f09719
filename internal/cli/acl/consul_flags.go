// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package acl

import (
	"context"
	"flag"
	"fmt"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/profile"
)

const anonymousAccessor = "00000000-0000-0000-0000-000000000002"

// wholeID completes the prefix of an ID, if the profile allows prefixes. It returns one that matches nothing unchanged.
func wholeID[T any](ctx context.Context, env *command.Env, id string, list func(context.Context) ([]T, error), idOf func(T) string) (string, error) {
	if !env.Profile.Has(profile.ShortIDs) || id == "" || len(id) >= len(anonymousAccessor) {
		return id, nil
	}
	all, err := list(ctx)
	if err != nil {
		return "", err
	}
	all = slices.DeleteFunc(all, func(one T) bool { return !strings.HasPrefix(idOf(one), id) })
	switch len(all) {
	case 0:
		return id, nil
	case 1:
		return idOf(all[0]), nil
	}
	return "", fmt.Errorf("%d IDs start with %q: specify more characters", len(all), id)
}

func wholeAccessor(ctx context.Context, env *command.Env, c *api.Client, id string) (string, error) {
	if id == "anonymous" && env.Profile.Has(profile.ShortIDs) {
		return anonymousAccessor, nil
	}
	return wholeID(ctx, env, id, c.ACLTokens, func(t api.ACLToken) string { return t.AccessorID })
}

func (w *selector) policy(ctx context.Context, c *api.Client) (p api.ACLPolicy, err error) {
	w.id, err = wholeID(ctx, w.env, w.id, c.ACLPolicies, func(p api.ACLPolicy) string { return p.ID })
	if err != nil {
		return p, err
	}
	return find(ctx, w, c.ACLPolicy, c.ACLPolicyByName)
}

func (w *selector) role(ctx context.Context, c *api.Client) (r api.ACLRole, err error) {
	w.id, err = wholeID(ctx, w.env, w.id, c.ACLRoles, func(r api.ACLRole) string { return r.ID })
	if err != nil {
		return r, err
	}
	return find(ctx, w, c.ACLRole, c.ACLRoleByName)
}

// takeNewName treats -name as the new name if -id already selects the object.
func (w *selector) takeNewName(name *string) {
	if w.env.Profile.Has(profile.ShortIDs) && w.id != "" && *name == "" {
		*name = w.name
		w.name = ""
	}
}

// consulBool defines a flag that only Consul's profile has.
func consulBool(env *command.Env, flags *flag.FlagSet, name, usage string) *bool {
	if !env.Profile.Has(profile.ConsulFlags) {
		return new(false)
	}
	return flags.Bool(name, false, usage)
}

func metaFlag(env *command.Env, flags *flag.FlagSet) *bool {
	return consulBool(env, flags, "meta", "also print the hash and the raft indexes")
}

func noMergeFlag(env *command.Env, flags *flag.FlagSet) *bool {
	return consulBool(env, flags, "no-merge", "clear everything that is not specified, except the name")
}

// additions holds the flags that add to the lists of a token, instead of replacing them.
type additions struct {
	policies, roles links
	identities
	keepPolicies, keepRoles, keepServices, keepNodes bool
}

func newAdditions(env *command.Env, flags *flag.FlagSet) *additions {
	a := &additions{}
	if !env.Profile.Has(profile.ConsulFlags) {
		return a
	}
	flags.Func("append-policy-id", "`ID` of a policy to add; may be repeated", a.policies.addID)
	flags.Func("append-policy-name", "`name` of a policy to add; may be repeated", a.policies.addName)
	flags.Func("append-role-id", "`ID` of a role to add; may be repeated", a.roles.addID)
	flags.Func("append-role-name", "`name` of a role to add; may be repeated", a.roles.addName)
	a.define(flags, "append-")
	flags.BoolVar(&a.keepPolicies, "merge-policies", false, "keep the existing policies")
	flags.BoolVar(&a.keepRoles, "merge-roles", false, "keep the existing roles")
	flags.BoolVar(&a.keepServices, "merge-service-identities", false, "keep the existing service identities")
	flags.BoolVar(&a.keepNodes, "merge-node-identities", false, "keep the existing node identities")
	return a
}

// apply completes a token whose lists the other flags have replaced.
func (a *additions) apply(before, to *api.ACLToken) {
	if a.keepPolicies {
		to.Policies = merge(before.Policies, to.Policies, sameLink)
	}
	if a.keepRoles {
		to.Roles = merge(before.Roles, to.Roles, sameLink)
	}
	if a.keepServices {
		to.ServiceIdentities = merge(before.ServiceIdentities, to.ServiceIdentities, sameService)
	}
	if a.keepNodes {
		to.NodeIdentities = merge(before.NodeIdentities, to.NodeIdentities, sameNode)
	}
	to.Policies = merge(to.Policies, a.policies, sameLink)
	to.Roles = merge(to.Roles, a.roles, sameLink)
	to.ServiceIdentities = merge(to.ServiceIdentities, a.services, sameService)
	to.NodeIdentities = merge(to.NodeIdentities, a.nodes, sameNode)
}

func mergeRole(before, to *api.ACLRole) {
	to.Policies = merge(before.Policies, to.Policies, sameLink)
	to.ServiceIdentities = merge(before.ServiceIdentities, to.ServiceIdentities, sameService)
	to.NodeIdentities = merge(before.NodeIdentities, to.NodeIdentities, sameNode)
	to.TemplatedPolicies = merge(before.TemplatedPolicies, to.TemplatedPolicies, sameTemplate)
}

// merge adds items to a copy of a list. An item replaces an earlier one that is the same.
func merge[T any](list, items []T, same func(a, b T) bool) []T {
	list = slices.Clone(list)
	for _, item := range items {
		i := slices.IndexFunc(list, func(old T) bool { return same(old, item) })
		if i < 0 {
			list = append(list, item)
		} else {
			list[i] = item
		}
	}
	return list
}

func sameLink(a, b api.ACLLink) bool {
	return a.ID != "" && a.ID == b.ID || a.Name != "" && a.Name == b.Name
}

func sameService(a, b api.ACLServiceIdentity) bool { return a.ServiceName == b.ServiceName }

func sameNode(a, b api.ACLNodeIdentity) bool { return a == b }

func sameTemplate(a, b api.ACLTemplatedPolicy) bool {
	return a.TemplateName == b.TemplateName && a.TemplateVariables == b.TemplateVariables && slices.Equal(a.Datacenters, b.Datacenters)
}
