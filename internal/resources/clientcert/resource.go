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
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/authority"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/diags"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/env"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/private"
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
	// Renewed is in the state, and not in the private state, because Terraform discards that of a tainted resource.
	Renewed types.Map `tfsdk:"renewed_certificates"`
}

// sameRequest reports whether two models ask for the same certificate. The location changes with the cluster's machines.
func (m *model) sameRequest(other *model) bool {
	return m.ClusterID == other.ClusterID && m.Name == other.Name && m.TTL == other.TTL &&
		m.Request == other.Request && m.CACertificate == other.CACertificate && m.RenewBefore == other.RenewBefore
}

// Metadata implements resource.Resource.
func (r *Resource) Metadata(_ context.Context, req resource.MetadataRequest, resp *resource.MetadataResponse) {
	resp.TypeName = req.ProviderTypeName + typeName
}

// Configure implements resource.ResourceWithConfigure.
func (r *Resource) Configure(_ context.Context, req resource.ConfigureRequest, resp *resource.ConfigureResponse) {
	r.env = env.Of(req.ProviderData, &resp.Diagnostics)
}

// clusterStaysKey is a private state key. Terraform passes the plan of a replacement's creation to its destruction, which thus learns
// that it is not part of the cluster's. Any other destruction cannot tell, because it is planned and applied before the cluster's.
const clusterStaysKey = "cluster_stays"

// ModifyPlan implements resource.ResourceWithModifyPlan. It does not read the clock, so that Terraform's second plan
// agrees with the first: the refresh decides when a renewal is due.
func (r *Resource) ModifyPlan(ctx context.Context, req resource.ModifyPlanRequest, resp *resource.ModifyPlanResponse) {
	if req.Plan.Raw.IsNull() {
		return
	}
	var m, was model
	resp.Diagnostics.Append(req.Plan.Get(ctx, &m)...)
	if req.State.Raw.IsNull() {
		private.Store(ctx, resp.Private, clusterStaysKey, !m.Location.IsUnknown() && !m.ClusterID.IsUnknown(), &resp.Diagnostics)
		return
	}
	if resp.Diagnostics.Append(req.State.Get(ctx, &was)...); resp.Diagnostics.HasError() {
		return
	}
	m.Certificate, m.Expires, m.SerialNumber, m.RenewalReason = was.Certificate, was.Expires, was.SerialNumber, was.RenewalReason
	m.Renewed = was.Renewed
	if !m.sameRequest(&was) || was.RenewalReason.ValueString() != "" {
		m.Certificate, m.Expires, m.SerialNumber, m.RenewalReason = types.StringUnknown(), types.StringUnknown(), types.StringUnknown(), types.StringValue("")
		m.Renewed = types.MapUnknown(types.StringType)
	}
	if m.Request.IsUnknown() || m.changesKey(&was) {
		resp.Diagnostics.Append(diags.Warning(problem.Error{Field: "certificate_request", What: "A new key revokes the previous certificates",
			Why:  fmt.Sprintf("If the new request of %s has another key, a client that still uses the previous one is disconnected", was.Name.ValueString()),
			Next: "To change the key without an interruption, add a second resource, and remove this one once the client has switched."}))
	}
	resp.Diagnostics.Append(resp.Plan.Set(ctx, &m)...)
}

// Create implements resource.Resource.
func (r *Resource) Create(ctx context.Context, req resource.CreateRequest, resp *resource.CreateResponse) {
	var m model
	resp.Diagnostics.Append(req.Plan.Get(ctx, &m)...)
	if resp.Diagnostics.HasError() {
		return
	}
	if err := r.issue(ctx, &m); err != nil {
		resp.Diagnostics.Append(diags.Error(notIssued(err)))
		return
	}
	m.Renewed = expiries{}.value()
	resp.Diagnostics.Append(resp.State.Set(ctx, &m)...)
}

// Update implements resource.Resource. If it fails, the state keeps the previous certificate.
func (r *Resource) Update(ctx context.Context, req resource.UpdateRequest, resp *resource.UpdateResponse) {
	var m, was model
	resp.Diagnostics.Append(req.Plan.Get(ctx, &m)...)
	resp.Diagnostics.Append(req.State.Get(ctx, &was)...)
	if resp.Diagnostics.HasError() {
		return
	}
	if m.Certificate.IsUnknown() {
		resp.Diagnostics.Append(r.renew(ctx, &m, &was))
	}
	if !resp.Diagnostics.HasError() {
		resp.Diagnostics.Append(resp.State.Set(ctx, &m)...)
	}
}

// renew issues the next certificate. The earlier ones stay valid while the key is the same, because the client still uses one.
func (r *Resource) renew(ctx context.Context, m, was *model) diag.Diagnostic {
	if err := r.issue(ctx, m); err != nil {
		return diags.Error(notIssued(err))
	}
	earlier := was.issued().validAt(time.Now())
	if !m.changesKey(was) {
		m.Renewed = earlier.value()
		return nil
	}
	if err := m.revoke(ctx, r.env, earlier); err != nil {
		return diags.Error(notRevoked(err))
	}
	m.Renewed = expiries{}.value()
	return nil
}

// Delete implements resource.Resource. It revokes the certificate and those that it has renewed.
func (r *Resource) Delete(ctx context.Context, req resource.DeleteRequest, resp *resource.DeleteResponse) {
	var m model
	resp.Diagnostics.Append(req.State.Get(ctx, &m)...)
	if resp.Diagnostics.HasError() {
		return
	}
	stays, _ := private.Load[bool](ctx, req.Private, clusterStaysKey, &resp.Diagnostics)
	resp.Diagnostics.Append(resp.Private.SetKey(ctx, clusterStaysKey, nil)...) // Terraform saves it after an error
	valid := m.issued().validAt(time.Now())
	err := m.revoke(ctx, r.env, valid)
	switch {
	case err == nil:
	case !stays && !env.Refused(err) && r.env.TargetUnprotected(ctx, env.Target{Location: m.Location}): // a destroy of the cluster must not fail on it
		resp.Diagnostics.Append(diags.Warning(leftValid(err, valid)))
	default:
		resp.Diagnostics.Append(diags.Error(notRevoked(err)))
	}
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
