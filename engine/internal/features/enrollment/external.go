// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package enrollment

import (
	"crypto/hmac"
	"crypto/x509"
	"fmt"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/gossip"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrules"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/enrollproto"
)

// An externalIssuer is an Issuer that may sign with an external CA, such as one from "consul tls".
type externalIssuer interface {
	// External reports whether all of the server's CAs are external. It does not wait for a disk.
	External() bool
}

// authorizeLikeConsul decides a request to an external CA, whose clients were configured for Consul. They have a token with
// node:write, or no token at all. Consul then gives a certificate to anyone; here the node must have the gossip key instead,
// unless the cluster has none and is open.
// id is nil if ACLs are disabled.
func (c Cluster) authorizeLikeConsul(id *acl.Identity, req enrollproto.Request) (accessor string, _ error) {
	if id != nil {
		if err := id.Check(aclrules.Node, req.Node, aclrules.Write); err != nil && !id.May(aclrules.Enroll, req.Node, aclrules.Write) {
			return "", &enrollproto.Refusal{Why: err.Error(), Next: fmt.Sprintf("Set acl.tokens.agent to a token with the node identity %q.", req.Node)}
		}
		if accessor = id.Accessor; accessor != acl.AnonymousID {
			return accessor, nil
		}
	}
	if c.open && !c.EncryptsGossip && len(c.GossipKeys) == 0 {
		return accessor, nil
	}
	if c.EncryptsGossip && len(c.GossipKeys) == 0 {
		return "", &enrollproto.Refusal{
			Why:       "the server has not started to gossip, so it cannot check the node's gossip key",
			Next:      "If this continues, see the log of the server.",
			Temporary: true,
		}
	}
	if !c.hasGossipKey(req) {
		return "", &enrollproto.Refusal{
			Why:  "the node has neither a token nor the gossip key of the cluster",
			Next: "Set encrypt to the same key on all nodes; or enable ACLs, and set acl.tokens.agent.",
		}
	}
	return accessor, nil
}

// hasGossipKey reports whether the sender of a request has a current gossip key. A node's configured key may have been
// replaced through the keyring, so it is enough that the node gossips with the key of its request.
func (c Cluster) hasGossipKey(req enrollproto.Request) bool {
	if slices.ContainsFunc(c.GossipKeys, func(key []byte) bool { return hmac.Equal(req.Proof, enrollproto.Prove(key, req.CSR)) }) {
		return true
	}
	csr, err := x509.ParseCertificateRequest(req.CSR) // issue checks its signature
	return err == nil && len(c.GossipKeys) > 0 && slices.ContainsFunc(c.Members, func(m gossip.Member) bool {
		return m.Name == req.Node && m.Status == gossip.Alive && !m.Unconfirmed && m.Tags[gossip.KeyTag] == enrollproto.KeyID(csr.RawSubjectPublicKeyInfo)
	})
}
