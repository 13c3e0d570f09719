// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package aclhttp

import (
	"context"
	"net/http"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/authz"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrules"
)

// Templates lists the templates of templated policies.
func (e *Endpoints) Templates(w http.ResponseWriter, _ *http.Request, p *request.Params) error {
	if err := e.requireACLs(); err != nil {
		return err
	}
	return request.WriteJSON(w, aclrules.Templates(), p.Pretty)
}

// Template responds with the template that the path names.
func (e *Endpoints) Template(w http.ResponseWriter, _ *http.Request, p *request.Params) error {
	if err := e.requireACLs(); err != nil {
		return err
	}
	t, err := aclrules.Template(p.Rest)
	if err != nil {
		return request.BadRequest("Invalid templated policy Name: %v", err)
	}
	return request.WriteJSON(w, t, p.Pretty)
}

// PreviewTemplate responds with the policy that a template stands for with the variables in the body.
func (e *Endpoints) PreviewTemplate(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	if err := e.requireACLs(); err != nil {
		return err
	}
	templated := api.ACLTemplatedPolicy{TemplateName: p.Rest}
	if err := request.ReadOptional(w, r, &templated.TemplateVariables); err != nil {
		return err
	}
	policy, err := aclrules.Render(&templated)
	if err != nil {
		return request.BadRequest("%v", err)
	}
	return request.WriteJSON(w, policy, p.Pretty)
}

// resolveTemplates validates the templated policies of a token or role, and returns their stored form.
func resolveTemplates(policies []api.ACLTemplatedPolicy) ([]api.ACLTemplatedPolicy, error) {
	policies, err := aclrules.Normalize(policies)
	if err != nil {
		return nil, request.BadRequest("%v", err)
	}
	return policies, nil
}

// auditTemplates adds the templated policies of a token or role to the audit line.
func auditTemplates(ctx context.Context, policies []api.ACLTemplatedPolicy) {
	names := make([]string, len(policies))
	for i, p := range policies {
		names[i] = strings.TrimSuffix(p.TemplateName+":"+p.TemplateVariables.Name, ":")
	}
	authz.AuditDetail(ctx, "templated_policies", strings.Join(names, ","))
}
