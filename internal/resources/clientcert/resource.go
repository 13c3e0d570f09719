// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package clientcert

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/tfsdk"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/authority"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/diags"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/env"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/pki"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// Resource is the managed resource holdfast_client_certificate.
type Resource struct{ env *env.Env }

var (
	_ resource.ResourceWithConfigure      = (*Resource)(nil)
	_ resource.ResourceWithValidateConfig = (*Resource)(nil)
	_ resource.ResourceWithModifyPlan     = (*Resource)(nil)
)

// New returns the resource.
func New() resource.Resource { return &Resource{} }

type model struct {
	Common
	Request       types.String `tfsdk:"certificate_request"`
	CACertificate types.String `tfsdk:"ca_certificate"`
	RenewBefore   types.String `tfsdk:"renew_before"`
	SerialNumber  types.String `tfsdk:"serial_number"`
	RenewalReason types.String `tfsdk:"renewal_reason"`
}

// Metadata implements resource.Resource.
func (r *Resource) Metadata(_ context.Context, req resource.MetadataRequest, resp *resource.MetadataResponse) {
	resp.TypeName = req.ProviderTypeName + typeName
}

// Configure implements resource.ResourceWithConfigure.
func (r *Resource) Configure(_ context.Context, req resource.ConfigureRequest, resp *resource.ConfigureResponse) {
	r.env = env.Of(req.ProviderData, &resp.Diagnostics)
}

// ModifyPlan implements resource.ResourceWithModifyPlan. It does not read the clock, so that Terraform's second plan
// agrees with the first: the refresh decides when a renewal is due.
func (r *Resource) ModifyPlan(ctx context.Context, req resource.ModifyPlanRequest, resp *resource.ModifyPlanResponse) {
	if req.Plan.Raw.IsNull() || req.State.Raw.IsNull() {
		return
	}
	var m, was model
	resp.Diagnostics.Append(req.Plan.Get(ctx, &m)...)
	if resp.Diagnostics.Append(req.State.Get(ctx, &was)...); resp.Diagnostics.HasError() {
		return
	}
	m.Certificate, m.Expires, m.SerialNumber, m.RenewalReason = was.Certificate, was.Expires, was.SerialNumber, was.RenewalReason
	was.Location = m.Location // it changes with the cluster's machines
	if m != was || was.RenewalReason.ValueString() != "" {
		m.Certificate, m.Expires, m.SerialNumber, m.RenewalReason = types.StringUnknown(), types.StringUnknown(), types.StringUnknown(), types.StringValue("")
	}
	resp.Diagnostics.Append(resp.Plan.Set(ctx, &m)...)
}

// Create implements resource.Resource.
func (r *Resource) Create(ctx context.Context, req resource.CreateRequest, resp *resource.CreateResponse) {
	r.apply(ctx, req.Plan, &resp.State, &resp.Diagnostics)
}

// Update implements resource.Resource. If it fails, the state keeps the previous certificate.
func (r *Resource) Update(ctx context.Context, req resource.UpdateRequest, resp *resource.UpdateResponse) {
	r.apply(ctx, req.Plan, &resp.State, &resp.Diagnostics)
}

// Delete implements resource.Resource. Certificates cannot be revoked.
func (r *Resource) Delete(context.Context, resource.DeleteRequest, *resource.DeleteResponse) {}

func (r *Resource) apply(ctx context.Context, plan tfsdk.Plan, state *tfsdk.State, ds *diag.Diagnostics) {
	var m model
	if ds.Append(plan.Get(ctx, &m)...); ds.HasError() {
		return
	}
	if m.Certificate.IsUnknown() {
		if err := r.issue(ctx, &m); err != nil {
			ds.Append(diags.Error(notIssued(err)))
			return
		}
	}
	ds.Append(state.Set(ctx, &m)...)
}

func (r *Resource) issue(ctx context.Context, m *model) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	p, nodes, err := m.observe(ctx, r.env)
	if err != nil {
		return err
	}
	cert, err := m.sign(ctx, p, nodes, m.Request.ValueString(), m.TTL.ValueString())
	if err != nil {
		return err
	}
	m.SerialNumber, m.RenewalReason = types.StringValue(cert.SerialNumber.Text(16)), types.StringValue("")
	return nil
}

// Read implements resource.Resource. It only sets renewal_reason, and never removes the certificate from the state.
func (r *Resource) Read(ctx context.Context, req resource.ReadRequest, resp *resource.ReadResponse) {
	var m model
	if resp.Diagnostics.Append(req.State.Get(ctx, &m)...); resp.Diagnostics.HasError() {
		return
	}
	ca, err := r.signingCA(ctx, &m)
	_, renewBefore := m.lifetimes()
	reason := renewalReason(m.Certificate.ValueString(), ca, renewBefore, time.Now())
	switch {
	case errors.Is(err, env.ErrClusterNotFound), errors.Is(err, authority.ErrNoCA):
		reason = "the CA that issued it no longer exists"
	case err != nil:
		resp.Diagnostics.Append(r.env.FailedRefresh(problem.From("A client certificate could not be compared with the cluster's CA",
			fmt.Errorf("%s: %w", m.Name.ValueString(), err), "Only its expiry was checked. Plan again when the cluster is reachable.")))
	}
	m.RenewalReason = types.StringValue(reason)
	resp.Diagnostics.Append(resp.State.Set(ctx, &m)...)
}

// signingCA returns the CA that would sign the certificate now.
func (r *Resource) signingCA(ctx context.Context, m *model) (*x509.Certificate, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	p, nodes, err := m.observe(ctx, r.env)
	if err != nil {
		return nil, err
	}
	_, signer, err := authority.Signers(nodes)
	if err != nil {
		return nil, err
	}
	bundle, err := authority.Bundle(ctx, p, nodes)
	if err != nil {
		return nil, err
	}
	cas, err := pki.ParseCerts([]byte(bundle))
	if i := slices.IndexFunc(cas, func(c *x509.Certificate) bool { return pki.Fingerprint(c) == signer.Fingerprint }); i >= 0 {
		return cas[i], nil
	}
	return nil, errors.Join(errors.New("the cluster's CA changed during the refresh"), err)
}

// renewalReason returns why a certificate must be renewed, or the empty string. ca is nil if it is unknown.
func renewalReason(certificate string, ca *x509.Certificate, renewBefore time.Duration, now time.Time) string {
	certs, err := pki.ParseCerts([]byte(certificate))
	if err != nil {
		return "the certificate in the state is invalid"
	}
	cert := certs[0]
	expires := cert.NotAfter.UTC().Format(time.RFC3339)
	switch {
	case ca != nil && cert.CheckSignatureFrom(ca) != nil:
		return "the cluster has a new CA"
	case ca != nil && !cert.NotAfter.Before(ca.NotAfter): // a new one would not last longer; the agents warn about the CA
		return ""
	case now.After(cert.NotAfter):
		return "it expired at " + expires
	case now.After(cert.NotAfter.Add(-renewBefore)):
		return "it expires at " + expires
	}
	return ""
}
