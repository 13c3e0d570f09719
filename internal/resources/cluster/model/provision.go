// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import (
	"context"
	"maps"
	"slices"

	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/config/steps"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// provisionProblems validates the provisioning steps, if they are known.
func (m *Cluster) provisionProblems(ctx context.Context) []problem.Error {
	var ds diag.Diagnostics // discarded: each attribute's validator reports invalid values
	objects, ok := decode[[]steps.OnNode](ctx, m.Provision, &ds)
	if !ok {
		return nil
	}
	var all []agentapi.Step
	for _, o := range objects {
		all = append(all, o.Spec())
	}
	var nodes []string
	if !m.Nodes.IsUnknown() {
		nodes = slices.Sorted(maps.Keys(m.Nodes.Elements()))
	}
	var secrets []string
	if !m.ProvisionSecrets.IsUnknown() {
		secrets = append([]string{}, slices.Sorted(maps.Keys(m.ProvisionSecrets.Elements()))...)
	}
	return steps.Problems(all, nodes, secrets)
}

// SecretsOf decodes provision_secrets. The result must be sent only to the agents.
func SecretsOf(ctx context.Context, config types.Map, ds *diag.Diagnostics) agentapi.Secrets {
	if config.IsNull() || config.IsUnknown() {
		return nil
	}
	secrets := agentapi.Secrets{}
	ds.Append(config.ElementsAs(ctx, (*map[string]string)(&secrets), false)...)
	return secrets
}
