// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package clientcert implements holdfast_client_certificate, as a resource that signs a certificate request and as an
// ephemeral resource that also generates the key. A server's host agent signs, so both need a location.
package clientcert

import (
	"context"
	"crypto/x509"
	"fmt"
	"time"

	"github.com/hashicorp/terraform-plugin-framework/schema/validator"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/authority"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/config"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/env"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/validate"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/pki"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

const (
	typeName = "_client_certificate"

	requestTimeout = 2 * time.Minute
	minTTL         = time.Minute

	locationText    = "Location of the cluster: `holdfast_cluster.NAME.location`."
	nameText        = "Name of the client, which becomes the certificate's common name: up to 63 letters, digits and hyphens."
	ttlText         = "Lifetime of the certificate, at least `1m`. It expires with the CA at the latest."
	certificateText = "The certificate, in PEM."
	expiresText     = "Expiry time of the certificate, in RFC 3339."
)

// Common are the attributes of both resources.
type Common struct {
	Location    types.String `tfsdk:"location"`
	ClusterID   types.String `tfsdk:"cluster_id"`
	Name        types.String `tfsdk:"name"`
	TTL         types.String `tfsdk:"ttl"`
	Certificate types.String `tfsdk:"certificate"`
	Expires     types.String `tfsdk:"expires"`
}

func (c *Common) observe(ctx context.Context, e *env.Env) (platform.Platform, observe.Nodes, error) {
	cluster, err := e.ReachConfigured(ctx, nil, c.Location, c.ClusterID.ValueString())
	if err != nil {
		return nil, nil, err
	}
	return cluster.Platform, cluster.Nodes(ctx), nil
}

// sign has a server sign the request, and sets the computed attributes.
func (c *Common) sign(ctx context.Context, p platform.Platform, nodes observe.Nodes, request, ttl string) (*x509.Certificate, error) {
	text, err := authority.Sign(ctx, p, nodes, agentapi.ClientCertificateRequest{Request: request, Name: c.Name.ValueString(), TTL: ttl})
	if err != nil {
		return nil, err
	}
	certs, err := pki.ParseCerts([]byte(text))
	if err != nil {
		return nil, fmt.Errorf("the agent returned an invalid certificate: %w", err)
	}
	c.Certificate, c.Expires = types.StringValue(text), types.StringValue(certs[0].NotAfter.UTC().Format(time.RFC3339))
	return certs[0], nil
}

func notIssued(err error) problem.Error {
	return problem.From("The client certificate could not be issued", err, "Check that the servers run the provider's version of holdfast, and try again.")
}

func nameValidator() validator.String {
	return validate.Text(config.Is("name", "Use a name such as orders-app.", pki.CheckClientName))
}

func ttlValidator() validator.String {
	return validate.Text(config.Is("ttl", "Use a number and a unit, such as 30m or 2160h.", func(text string) error {
		if d, err := time.ParseDuration(text); err != nil || d < minTTL {
			return fmt.Errorf("not a duration of at least %v", minTTL)
		}
		return nil
	}))
}
