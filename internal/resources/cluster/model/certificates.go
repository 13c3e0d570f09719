// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import (
	"context"
	"maps"
	"slices"

	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/config"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

func tlsCertificatesAttribute() schema.Attribute {
	pem := func(description string) schema.Attribute {
		return schema.StringAttribute{Required: true, WriteOnly: true, MarkdownDescription: description}
	}
	return schema.MapNestedAttribute{Optional: true, Sensitive: true, WriteOnly: true,
		MarkdownDescription: "Certificate and key of each node, by name, issued by a CA in `tls.ca_certificates`. They are in no plan or state, and may be ephemeral. " +
			"Every apply that changes the cluster installs them; to install only them, change `tls.certificate_rotation`. Requires Terraform 1.11 or OpenTofu 1.11.",
		NestedObject: schema.NestedAttributeObject{Attributes: map[string]schema.Attribute{
			"certificate": pem("The certificate followed by its intermediates, in PEM. It needs the DNS name `server.<datacenter>.<domain>`, or `client.<datacenter>.<domain>` for a client node."),
			"private_key": pem("Its unencrypted private key, in PEM."),
		}}}
}

// certificateProblems checks tls_certificates against tls and nodes in a configuration, once those are known.
func (m *Cluster) certificateProblems(ctx context.Context) []problem.Error {
	tls, known := decode[config.TLS](ctx, m.TLS, new(diag.Diagnostics))
	if !known && !m.TLS.IsNull() || m.TLSCertificates.IsUnknown() || m.Nodes.IsUnknown() {
		return nil
	}
	d := spec.Cluster{TLS: &agentapi.TLS{Hosts: tls.Hosts}, Nodes: map[string]spec.Node{}}
	if tls.CACertificates != nil {
		d.TLS.ExternalCA = spec.ExternalCA(*tls.CACertificates)
	}
	if tls.CARotation != nil {
		d.CARotation = *tls.CARotation
	}
	for name := range m.Nodes.Elements() {
		d.Nodes[name] = spec.Node{}
	}
	return spec.CheckCertificates(d, slices.Collect(maps.Keys(m.TLSCertificates.Elements())))
}
