// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package acl

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command/printable"
)

// namedTokens is how many of a policy's tokens are listed.
const namedTokens = 20

// dependentsOf returns lines that count and name the tokens that have a policy, directly or through a role.
func dependentsOf(ctx context.Context, c *api.Client, policyID string) ([]string, error) {
	roles, err := c.ACLRoles(ctx)
	if err != nil {
		return nil, err
	}
	roles = slices.DeleteFunc(roles, func(r api.ACLRole) bool { return !linksTo(r.Policies, policyID) })
	var names []string
	seen := map[string]bool{}
	for _, role := range slices.Insert(slices.Clone(roles), 0, api.ACLRole{}) { // first the tokens without one
		direct, through := policyID, ""
		if role.ID != "" {
			direct, through = "", ", through the role "+role.Name
		}
		tokens, err := c.ACLTokensWith(ctx, direct, role.ID)
		if err != nil {
			return nil, err
		}
		for i := range tokens {
			if t := &tokens[i]; !seen[t.AccessorID] {
				seen[t.AccessorID] = true
				names = append(names, fmt.Sprintf("  %s (%q)%s", t.AccessorID, t.Description, through))
			}
		}
	}
	lines := []string{fmt.Sprintf("%s and %s lose its permissions.", command.Count(len(names), "token"), command.Count(len(roles), "role"))}
	lines = append(lines, names[:min(len(names), namedTokens)]...)
	if more := len(names) - namedTokens; more > 0 {
		lines = append(lines, fmt.Sprintf("  and %d more, which holdfast acl token list shows", more))
	}
	return lines, nil
}

// warnIfEmptied names the tokens of a policy whose rules an update has removed.
func warnIfEmptied(ctx context.Context, env *command.Env, c *api.Client, before, after *api.ACLPolicy) {
	if strings.TrimSpace(after.Rules) != "" || strings.TrimSpace(before.Rules) == "" {
		return
	}
	lines, err := dependentsOf(ctx, c, after.ID)
	if err != nil {
		lines = []string{"Its tokens could not be determined: " + err.Error()}
	}
	printable.Fprintf(env.Stderr, "Warning: the policy %s now has no rules.\n", after.Name)
	for _, line := range lines {
		fmt.Fprintln(env.Stderr, printable.Line(line))
	}
}
