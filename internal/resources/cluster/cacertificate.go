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
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/pki"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/authority"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/cluster/model"
)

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
func planCA(ctx context.Context, m, was *model.Cluster, old spec.Cluster, in private, ds *diag.Diagnostics) {
	external, _ := m.TLS.Attributes()["ca_certificates"].(types.String)
	rotation, _ := m.TLS.Attributes()["ca_rotation"].(types.String)
	copied, _ := load[bool](ctx, in, caCopiedKey, ds)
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
