// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package defaultcluster

import (
	"context"
	"errors"

	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-go/tfprotov6"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/env"
)

func (s *server) PlanResourceChange(ctx context.Context, req *tfprotov6.PlanResourceChangeRequest) (*tfprotov6.PlanResourceChangeResponse, error) {
	b := s.schemas().resources[req.TypeName]
	config, configErr := b.decode(req.Config)
	proposed, proposedErr := b.decode(req.ProposedNewState)
	if err := errors.Join(configErr, proposedErr); err != nil {
		return nil, err
	}
	if config == nil || proposed == nil { // another resource, or a destruction
		return s.ProviderServer.PlanResourceChange(ctx, req)
	}

	completed := *req
	configured := config.ref()
	var notice diag.Diagnostic
	if config.omitsCluster() && s.hasDefault() {
		prior, err := b.decode(req.PriorState)
		if err != nil {
			return nil, err
		}
		configured, notice = s.plannedRef(ctx, b, configured, prior)
		if notice != nil && notice.Severity() == diag.SeverityError {
			return &tfprotov6.PlanResourceChangeResponse{Diagnostics: toProtocol(notice)}, nil
		}
		completed.Config, err = b.encode(config, configured)
		if err != nil {
			return nil, err
		}
	}
	var err error
	completed.ProposedNewState, err = b.encode(proposed, b.propose(configured, proposed.ref()))
	if err != nil {
		return nil, err
	}
	resp, err := s.ProviderServer.PlanResourceChange(ctx, &completed)
	if err != nil {
		return nil, err
	}
	resp.Diagnostics = append(resp.Diagnostics, toProtocol(notice)...)
	return resp, nil
}

// plannedRef returns the default for a resource that has set at most its own cluster_id.
func (s *server) plannedRef(ctx context.Context, b *block, own env.ClusterRef, prior object) (r env.ClusterRef, notice diag.Diagnostic) {
	e := s.provider.Env()
	r = inherit(own, e.Default.ClusterRef)
	if b.supplied[clusterID] == nil || !own.ID.IsNull() {
		return r, nil
	}
	var was *env.ClusterRef
	if prior != nil {
		was = new(prior.ref())
	}
	r.ID, notice = e.DefaultID(ctx, was)
	return r, notice
}

// propose returns what Terraform would have proposed for the completed configuration and the wrapped server's schema. An omitted
// attribute keeps its prior value only if that server computes it.
func (b *block) propose(configured, proposed env.ClusterRef) env.ClusterRef {
	if configured.Location.IsNull() && b.supplied[location].Computed {
		configured.Location = proposed.Location
	}
	if id := b.supplied[clusterID]; id != nil && configured.ID.IsNull() && id.Computed {
		configured.ID = proposed.ID
	}
	return configured
}

// ApplyResourceChange completes the configuration from the plan, so that the apply reaches the cluster that the plan has shown.
func (s *server) ApplyResourceChange(ctx context.Context, req *tfprotov6.ApplyResourceChangeRequest) (*tfprotov6.ApplyResourceChangeResponse, error) {
	if !s.hasDefault() {
		return s.ProviderServer.ApplyResourceChange(ctx, req)
	}
	b := s.schemas().resources[req.TypeName]
	config, configErr := b.decode(req.Config)
	planned, plannedErr := b.decode(req.PlannedState)
	if err := errors.Join(configErr, plannedErr); err != nil {
		return nil, err
	}
	if !config.omitsCluster() || planned == nil {
		return s.ProviderServer.ApplyResourceChange(ctx, req)
	}
	r := planned.ref()
	if r.ID.IsUnknown() {
		refused := refusal("The provider's cluster was not found", "No cluster has responded at "+r.Location.ValueString()+".\n\n"+
			"Correct the provider's location. If this apply creates the cluster, add it to the depends_on of this resource. This step changed nothing.")
		return &tfprotov6.ApplyResourceChangeResponse{NewState: req.PriorState, Private: req.PlannedPrivate, Diagnostics: refused}, nil
	}
	completed := *req
	var err error
	completed.Config, err = b.encode(config, r)
	if err != nil {
		return nil, err
	}
	return s.ProviderServer.ApplyResourceChange(ctx, &completed)
}
