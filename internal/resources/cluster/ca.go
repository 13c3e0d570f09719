// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"context"
	"slices"
	"strings"

	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/authority"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/cluster/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/diags"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/private"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/pki"
)

// caCopiedKey is set in the private state once an agent has reported a copy of the CA on a data disk. The state has to
// record this, because releases before 0.2.0 stored no copy, and no agent can be queried after all machines are lost.
const caCopiedKey = "ca_copied"

// noteCACopy sets caCopiedKey if an agent reports a copy.
func noteCACopy(ctx context.Context, nodes observe.Nodes, in private.State, ds *diag.Diagnostics) {
	for _, n := range nodes {
		if n.Status.PKI != nil && n.Status.PKI.CACopy == agentapi.CACopyCurrent {
			private.Store(ctx, in, caCopiedKey, true, ds)
			return
		}
	}
}

// warnOfNewCA warns if the CA was stored only on boot disks and all of those are lost. The parameter machines is nil if the
// machines could not be observed.
func warnOfNewCA(ctx context.Context, want spec.Cluster, known map[string]bool, machines map[string]platform.Machine, in private.State, ds *diag.Diagnostics) {
	if copied, _ := private.Load[bool](ctx, in, caCopiedKey, ds); want.HasOwnCA() && !copied && bootDisksLost(want, known, machines) {
		ds.Append(diags.Warning(plan.NewCA("all servers are new, and their agents never reported a copy of the CA on a data disk")))
	}
}

// bootDisksLost reports whether the cluster had servers and none of their boot disks is left. A reinstalled machine is
// listed without stores. On Compute Engine a stopped machine is listed in the same way, so there every existing machine
// counts as having its boot disk.
func bootDisksLost(want spec.Cluster, known map[string]bool, machines map[string]platform.Machine) bool {
	existed := false
	for name, n := range want.Nodes {
		if n.Client { // it has no CA key
			continue
		}
		if m, exists := machines[name]; exists && (want.Cloud != nil || len(m.Stores) > 0) {
			return false
		}
		existed = existed || known[name]
	}
	return existed && machines != nil
}

// observeCA updates ca_certificate. It keeps the last value if the nodes cannot be queried.
func observeCA(ctx context.Context, m *model.Cluster, p platform.Platform, d spec.Cluster, nodes observe.Nodes) {
	if m.CACertificate.IsUnknown() {
		m.CACertificate = types.StringNull()
	}
	if d.ExternalCAs != "" {
		m.CACertificate = types.StringValue(d.ExternalCAs)
		return
	}
	known, _ := pki.ParseCerts([]byte(m.CACertificate.ValueString())) // a null value yields no certificates
	var fingerprints []string
	for _, c := range known {
		fingerprints = append(fingerprints, pki.Fingerprint(c))
	}
	_, cas := authority.Trusted(nodes)
	if slices.EqualFunc(cas, fingerprints, func(c agentapi.Certificate, f string) bool { return c.Fingerprint == f }) {
		return
	}
	if bundle, err := authority.Bundle(ctx, p, nodes); err == nil {
		m.CACertificate = types.StringValue(bundle)
	}
}

// planCA sets ca_certificate for an apply that changes the cluster. It is unknown only if the apply may change it, and
// depends on the state and the configuration alone, so that Terraform's second plan agrees with the first.
func planCA(ctx context.Context, m, was *model.Cluster, old spec.Cluster, in private.State, ds *diag.Diagnostics) {
	external, _ := m.TLS.Attributes()["ca_certificates"].(types.String)
	rotation, _ := m.TLS.Attributes()["ca_rotation"].(types.String)
	copied, _ := private.Load[bool](ctx, in, caCopiedKey, ds)
	switch {
	case m.TLS.IsUnknown():
		m.CACertificate = types.StringUnknown()
	case !external.IsNull():
		m.CACertificate = external
	case old.TLS == nil:
		m.CACertificate = types.StringNull()
	case rotation.IsUnknown(), !rotation.IsNull() && rotation.ValueString() != old.CARotation,
		strings.Count(was.CACertificate.ValueString(), "BEGIN CERTIFICATE") != 1, // not read yet, or the apply completes a rotation
		!copied && len(was.ReadyNodes.Elements()) == 0:                           // the CA may have been lost with the boot disks
		m.CACertificate = types.StringUnknown()
	default:
		m.CACertificate = was.CACertificate
	}
}
