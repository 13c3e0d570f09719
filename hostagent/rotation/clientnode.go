// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package rotation

import (
	"context"
	"errors"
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

// ErrOutdated means that an agent can only pass a CA to a client node together with its key.
var ErrOutdated = errors.New("an agent is too old for client nodes without the CA key")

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
func provide(nodes map[string]agentapi.PKI, name string, want ClientNode, newest, source string) (*Step, error) {
	p := nodes[name]
	supported := p.SupportsRoles && nodes[source].SupportsRoles
	trusts := len(p.CAs) > 0 && p.CAs[0].Fingerprint == newest
	switch {
	case !supported && trusts && p.CAKey:
		return nil, nil // the client node issues its own certificates until it is upgraded
	case !p.SupportsRoles:
		return nil, fmt.Errorf("%w: upgrade %s, and try again", ErrOutdated, name)
	case !supported:
		return nil, fmt.Errorf("%w: upgrade the servers, and try again", ErrOutdated)
	case !trusts || p.CAKey:
		return &Step{Do: Trust, Node: name, From: source, CA: newest}, nil
	case p.Certificate == nil || p.Certificate.Issuer == newest && !want.matches(p):
		return &Step{Do: Sign, Node: name, From: source, CA: newest}, nil
	}
	return nil, nil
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
