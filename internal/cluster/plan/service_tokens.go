// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"fmt"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

// In the previous release, acl.enforce_agent_tokens is false by default in a cluster that predates it. The leader reports that,
// and each node reports the services and checks that the setting would refuse. Both have the kind health.LenientDefault, and differ
// only in the start of their text.
const (
	tokensNotEnforced = settings.EnforceAgentTokens + " is false"
	tokensWouldFail   = settings.EnforceAgentTokens + " would refuse"
)

// lenientProblem returns the problem of a node's engine whose text has the prefix, or nil.
func lenientProblem(n observe.Node, prefix string) *api.Problem {
	report := n.Status.Engine.Stores
	if report == nil {
		return nil
	}
	for i, p := range report.Problems {
		if p.Kind == string(health.LenientDefault) && strings.HasPrefix(p.What, prefix) {
			return &report.Problems[i]
		}
	}
	return nil
}

// CheckServiceTokens refuses an upgrade while the default of acl.enforce_agent_tokens would refuse services, unless the
// configuration decides that setting.
func CheckServiceTokens(want spec.Cluster, nodes observe.Nodes) *problem.Error {
	if _, decided := want.Settings[settings.EnforceAgentTokens]; decided {
		return nil
	}
	var lines []string
	for _, name := range nodes.Names() {
		if p := lenientProblem(nodes[name], tokensWouldFail); p != nil {
			lines = append(lines, fmt.Sprintf("node %s: %s: %s", name, p.What, p.Why))
		}
	}
	if len(lines) == 0 {
		return nil
	}
	return &problem.Error{Field: "settings", What: "The upgrade would drop services that lack a token", Why: strings.Join(lines, "\n"),
		Next: fmt.Sprintf(`Register them again with a token that has service:write on them, and wait a minute. To let any node register any service instead, `+
			`set %s = "false" in settings. This step changed nothing.`, settings.EnforceAgentTokens)}
}

// LeavesTokensUnenforced reports whether a cluster of the previous release runs with the former default of
// acl.enforce_agent_tokens, and the configuration does not decide that setting.
func LeavesTokensUnenforced(want spec.Cluster, nodes observe.Nodes) bool {
	_, decided := want.Settings[settings.EnforceAgentTokens]
	return !decided && slices.ContainsFunc(nodes.Names(), func(name string) bool { return lenientProblem(nodes[name], tokensNotEnforced) != nil })
}

// UncheckedForTokens returns the nodes and gossip members that are not known to have a token for each of their services. A member
// that is not among the nodes, such as one of a pool, has not been queried.
func UncheckedForTokens(nodes observe.Nodes, members []api.Member) []string {
	names := nodes.Names()
	for _, m := range members {
		names = append(names, m.Name)
	}
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool {
		return nodes[name].Status.Engine.Stores != nil && lenientProblem(nodes[name], tokensWouldFail) == nil
	})
}

// TokensStayUnenforced is the notice of an upgrade that has not enabled acl.enforce_agent_tokens, for the reason err.
func TokensStayUnenforced(err error) problem.Error {
	return problem.Error{Field: "settings", What: "Any node can still register any service", Err: err,
		Why:  fmt.Sprintf("the upgrade keeps %s false: %v", settings.EnforceAgentTokens, err),
		Next: fmt.Sprintf(`Give every service a token that has service:write on it, and set %s = "true" in settings.`, settings.EnforceAgentTokens)}
}
