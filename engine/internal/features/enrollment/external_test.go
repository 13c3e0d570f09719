// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package enrollment

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"errors"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/gossip"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrules"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/enrollproto"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func TestAuthorizeLikeConsul(t *testing.T) {
	key := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	csr := must(x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{}, key))
	identity := func(accessor, rules string, allows bool) *acl.Identity {
		return acl.NewIdentity(accessor, acl.Merge(must(aclrules.Parse(rules))), allows)
	}
	current := []byte("the current key")
	keyed := Cluster{GossipKeys: [][]byte{[]byte("the next key"), current}}
	member := func(unconfirmed bool) Cluster {
		tags := map[string]string{gossip.KeyTag: enrollproto.KeyID(must(x509.MarshalPKIXPublicKey(key.Public())))}
		return Cluster{GossipKeys: keyed.GossipKeys, Members: []gossip.Member{{Name: "web", Status: gossip.Alive, Tags: tags, Unconfirmed: unconfirmed}}}
	}
	proof := enrollproto.Prove(current, csr)
	for name, tc := range map[string]struct {
		cluster Cluster
		id      *acl.Identity
		proof   []byte
		want    bool
	}{
		"node:write":                   {keyed, identity("a", `node "web" { policy = "write" }`, false), nil, true},
		"enroll:write":                 {keyed, identity("a", `enroll "web" { policy = "write" }`, false), nil, true},
		"the token of another node":    {keyed, identity("a", `node "db" { policy = "write" }`, false), proof, false},
		"anonymous, default deny":      {keyed, identity(acl.AnonymousID, "", false), proof, false},
		"anonymous, default allow":     {keyed, identity(acl.AnonymousID, "", true), proof, true},
		"anonymous without the key":    {keyed, identity(acl.AnonymousID, "", true), nil, false},
		"no ACLs":                      {keyed, nil, proof, true},
		"no ACLs, and a removed key":   {keyed, nil, enrollproto.Prove([]byte("an old key"), csr), false},
		"the proof of another request": {keyed, nil, enrollproto.Prove(current, nil), false},
		"no ACLs, and no gossip key":   {Cluster{}, nil, nil, false},
		"open":                         {Cluster{open: true}, nil, nil, true},
		"open, but with a gossip key":  {Cluster{open: true, EncryptsGossip: true, GossipKeys: keyed.GossipKeys}, nil, nil, false},
		"open, but with default deny":  {Cluster{open: true}, identity(acl.AnonymousID, "", false), nil, false},
		"a member that renews":         {member(false), nil, nil, true},
		"an unconfirmed member":        {member(true), nil, nil, false},
	} {
		if _, err := tc.cluster.authorizeLikeConsul(tc.id, enrollproto.Request{Node: "web", CSR: csr, Proof: tc.proof}); (err == nil) != tc.want {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

// A node exits after a permanent refusal, so a server that cannot check the key yet must ask it to try again.
func TestRefusalBeforeGossipStarts(t *testing.T) {
	itself := []gossip.Member{{Name: "s", Status: gossip.Alive}}
	keys := [][]byte{[]byte("the current key")}
	for name, tc := range map[string]struct {
		cluster   Cluster
		temporary bool
	}{
		"no pool yet":                  {Cluster{EncryptsGossip: true}, true},
		"a pool that has no keys yet":  {Cluster{EncryptsGossip: true, Members: itself}, true},
		"a pool with another key":      {Cluster{EncryptsGossip: true, Members: itself, GossipKeys: keys}, false},
		"a pool that will have no key": {Cluster{Members: itself}, false},
	} {
		_, err := tc.cluster.authorizeLikeConsul(nil, enrollproto.Request{Node: "web"})
		refusal, ok := errors.AsType[*enrollproto.Refusal](err)
		if !ok || refusal.Temporary != tc.temporary {
			t.Errorf("%s: got %#v, want a refusal with Temporary = %t", name, err, tc.temporary)
		}
	}
}
