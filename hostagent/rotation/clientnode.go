// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package rotation

import (
	"context"
	"fmt"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
)

// ClientNode is what the certificate of a client node is issued for.
type ClientNode struct {
	// Hosts come from agentapi.TLS.CertificateHosts.
	Hosts    []string
	Rotation string
}

// matches reports whether a node has the wanted certificate, which also has the name that other nodes dial.
func (c ClientNode) matches(p agentapi.PKI) bool {
	have := p.Certificate.Hosts
	return p.Certificate.ClientNode && p.Rotation == c.Rotation && len(have) <= len(c.Hosts)+1 &&
		!slices.ContainsFunc(c.Hosts, func(h string) bool { return !slices.Contains(have, h) })
}

// split separates the servers, which hold the CA key, from the client nodes. Nothing that a node reports affects the result.
func split(names []string, want Want) (servers, clients []string) {
	for _, n := range names {
		if _, client := want.Clients[n]; client {
			clients = append(clients, n)
		} else {
			servers = append(servers, n)
		}
	}
	return servers, clients
}

// provide returns the next Trust or Sign step for a client node, or nil if it needs none. The step involves only that
// node and the server named by source.
func provide(nodes map[string]agentapi.PKI, name string, want ClientNode, newest, source string) *Step {
	p := nodes[name]
	trusts := len(p.CAs) > 0 && p.CAs[0].Fingerprint == newest
	switch {
	case !trusts || p.CAKey: // 0.1.1 stored the CA key on client nodes
		return &Step{Do: Trust, Node: name, From: source, CA: newest}
	case p.Certificate == nil || p.Certificate.Issuer == newest && !want.matches(p):
		return &Step{Do: Sign, Node: name, From: source, CA: newest}
	}
	return nil
}

// takeAsClientNode performs a Trust or Sign step.
func takeAsClientNode(ctx context.Context, nodes map[string]Agent, want Want, s Step) error {
	client, isSigner := nodes[s.Node].(agentapi.Signer)
	server, signs := nodes[s.From].(agentapi.Signer)
	if !isSigner || !signs {
		return fmt.Errorf("%T does not implement agentapi.Signer", nodes[s.Node])
	}
	if s.Do == Trust {
		b, err := server.CAs(ctx)
		if err != nil {
			return fmt.Errorf("%s: %w", s.From, err)
		}
		b.Node = s.Node
		_, err = client.TrustCAs(ctx, b)
		return err
	}
	request, err := client.RequestCertificate(ctx)
	if err != nil {
		return err
	}
	request.Node, request.Hosts = s.Node, want.Clients[s.Node].Hosts
	cert, err := server.SignCertificate(ctx, request)
	if err != nil {
		return fmt.Errorf("%s: %w", s.From, err)
	}
	cert.Rotation = want.Clients[s.Node].Rotation
	_, err = client.InstallCertificate(ctx, cert)
	return err
}
