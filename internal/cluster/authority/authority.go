// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package authority gives API clients access to a cluster's CA through its host agents: which CAs to trust, and which
// server signs their certificates. It never handles the CA key.
package authority

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// ErrNoCA is returned, wrapped, if the cluster has no CA of its own: it uses an external one, or no TLS.
var ErrNoCA = errors.New("the cluster has no CA of its own")

// Trusted returns the CAs that API clients must trust, newest first, and a node that has them all. During a rotation,
// that is a node which trusts both CAs. node is empty if no node reports a CA of the cluster's own.
func Trusted(nodes observe.Nodes) (node string, cas []agentapi.Certificate) {
	for _, name := range nodes.Names() {
		if p := nodes[name].Status.PKI; p != nil && !p.External && len(p.CAs) > len(cas) {
			node, cas = name, p.CAs
		}
	}
	return node, cas
}

// Bundle returns the CAs of Trusted in PEM.
func Bundle(ctx context.Context, p platform.Platform, nodes observe.Nodes) (string, error) {
	node, _ := Trusted(nodes)
	if node == "" {
		return "", errors.New("no node reports the cluster's CA")
	}
	ctx, cancel := context.WithTimeout(ctx, observe.AgentTimeout)
	defer cancel()
	b, err := p.Node(node).Agent().CAs(ctx)
	if err != nil {
		return "", fmt.Errorf("node %s: %w", node, err)
	}
	return string(b.CAs), nil
}

// Signers returns the servers that can sign a certificate which all reachable nodes accept, and the CA that they use.
func Signers(nodes observe.Nodes) (names []string, ca agentapi.Certificate, err error) {
	var unreachable []error
	hasKey := false
	for _, name := range nodes.Names() {
		n := nodes[name]
		switch spec, p := n.Status.Spec, n.Status.PKI; {
		case !n.Reachable():
			unreachable = append(unreachable, fmt.Errorf("node %s: %w", name, n.Err))
		case spec != nil && spec.TLS == nil:
			return nil, ca, &problem.Error{What: "The cluster does not use TLS", Why: "it has no CA, and its API needs no client certificate", Err: ErrNoCA,
				Next: "Connect without a certificate, or create the cluster with tls = {}."}
		case p != nil && p.External, spec != nil && spec.TLS.ExternalCA != "":
			return nil, ca, &problem.Error{What: "The cluster uses an external CA", Why: "its servers do not have the key of tls.ca_certificates", Err: ErrNoCA,
				Next: "Issue client certificates with that CA, and remove holdfast_client_certificate."}
		case p != nil && p.CAKey && len(p.CAs) > 0:
			hasKey = true
			if trustedByAll(nodes, p.CAs[0]) && (len(names) == 0 || p.CAs[0].Fingerprint == ca.Fingerprint) {
				names, ca = append(names, name), p.CAs[0]
			}
		}
	}
	switch {
	case len(names) > 0:
		return names, ca, nil
	case hasKey:
		return nil, ca, &problem.Cause{What: "not all nodes trust the newest CA", Why: "a CA rotation is incomplete", Next: "Apply the holdfast_cluster to complete it."}
	}
	return nil, ca, &problem.Cause{What: "no server with the CA key responds", Err: errors.Join(unreachable...), Next: "Start a server, or apply the holdfast_cluster."}
}

func trustedByAll(nodes observe.Nodes, ca agentapi.Certificate) bool {
	for _, n := range nodes {
		if p := n.Status.PKI; p != nil && !slices.ContainsFunc(p.CAs, func(c agentapi.Certificate) bool { return c.Fingerprint == ca.Fingerprint }) {
			return false
		}
	}
	return true
}

// Sign returns an API client's certificate in PEM, from the first of Signers that issues it.
func Sign(ctx context.Context, p platform.Platform, nodes observe.Nodes, r agentapi.ClientCertificateRequest) (string, error) {
	names, _, err := Signers(nodes)
	for _, name := range names {
		limited, cancel := context.WithTimeout(ctx, observe.AgentTimeout)
		signed, failure := p.Node(name).Agent().SignClientCertificate(limited, r)
		cancel()
		if failure == nil {
			return signed.Certificate, nil
		}
		err = fmt.Errorf("node %s: %w", name, failure)
	}
	return "", err
}
