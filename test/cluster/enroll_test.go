// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/daemon/enroll"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/pki"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

// enrolling is a cluster with TLS and default-deny ACLs whose servers issue certificates.
type enrolling struct {
	*Cluster
	t        *testing.T
	keyrings map[string]*pki.Keyring
	certs    map[string]*pki.Certs
	caFile   string // the first CA
	root     string // a management token
}

func (e *enrolling) check(err error) {
	e.t.Helper()
	if err != nil {
		e.t.Fatal(err)
	}
}

func newEnrolling(t *testing.T) *enrolling {
	e := &enrolling{t: t, keyrings: map[string]*pki.Keyring{}, certs: map[string]*pki.Certs{}, caFile: filepath.Join(t.TempDir(), "ca.crt")}
	for _, name := range []string{"a", "b", "c"} {
		e.keyrings[name] = pki.NewKeyring(vfs.OS{}, pki.Dir(filepath.Join(t.TempDir(), "pki")))
	}
	e.rotate("first")
	for name, k := range e.keyrings {
		e.certs[name] = openCerts(t, k.Dir())
	}
	e.check(pki.WriteCerts(e.caFile, e.certs["a"].Current().CAs...))
	e.Cluster = New(t, Options{ID: clusterID, Configure: func(cfg *node.Config) {
		if gossiping(cfg); cfg.Node != "" {
			cfg.Security, cfg.HTTPSAddress = e.certs[cfg.Node], "127.0.0.1:0"
			cfg.Issuer = &enroll.Issuer{Certs: e.certs[cfg.Node], Dir: e.keyrings[cfg.Node].Dir(), TTL: time.Hour}
		}
	}})
	e.Put("a", "k", "v")
	return e
}

func (e *enrolling) enableACLs(policy string) {
	e.check(e.apiClientWithToken("", "a").SetSettings(e.t.Context(), map[string]*string{"acl.enabled": new("true"), "acl.default_policy": &policy}))
	Eventually(e.t, "the first token", func() error {
		root, err := e.apiClientWithToken("", "a").BootstrapACLs(e.t.Context(), "")
		e.root = root.SecretID
		return err
	})
}

// rotate replaces the CA and the servers' certificates as the agents do, without a pause between the steps.
func (e *enrolling) rotate(rotation string) {
	owner := func(name string) pki.Owner { return pki.Owner{ClusterName: "test", Cluster: clusterID, Node: name} }
	each := func(step func(string, *pki.Keyring) error) {
		for name, k := range e.keyrings {
			e.check(step(name, k))
			if certs := e.certs[name]; certs != nil {
				e.check(certs.Reload())
			}
		}
	}
	e.check(e.keyrings["a"].MakeCA(owner("a"), rotation, time.Now()))
	each(func(name string, k *pki.Keyring) error {
		recipient, err := k.Recipient()
		e.check(err)
		_, exported, err := e.keyrings["a"].Export(time.Now(), recipient)
		e.check(err)
		return k.Import(owner(name), exported, time.Now())
	})
	each(func(_ string, k *pki.Keyring) error { return k.Issue([]string{"127.0.0.1"}, "", time.Now()) })
	each(func(_ string, k *pki.Keyring) error { return k.Forget(time.Now()) })
}

func (e *enrolling) token(name, rules string) api.ACLToken {
	e.t.Helper()
	root := e.apiClientWithToken(e.root, "a")
	policy, err := root.SetACLPolicy(e.t.Context(), api.ACLPolicy{Name: name, Rules: rules})
	e.check(err)
	token, err := root.CreateACLToken(e.t.Context(), api.ACLToken{Policies: []api.ACLLink{{ID: policy.ID}}})
	e.check(err)
	return token
}

// machine returns the options of a new machine from the first image.
func (e *enrolling) machine(name, token string) enroll.Options {
	return enroll.Options{
		Node: name, Address: "127.0.0.1", CAFile: e.caFile, Dir: pki.Dir(filepath.Join(e.t.TempDir(), "tls")), Dial: e.net.base.Dial, Logger: e.logger(name),
		Token:   func() (string, error) { return token, nil },
		Servers: func(context.Context) []string { return []string{e.address("a"), e.address("b"), e.address("c")} },
	}
}

func (e *enrolling) start(name, token string) (*node.Client, *enroll.Keeper) {
	e.t.Helper()
	k, err := enroll.Start(e.t.Context(), e.machine(name, token))
	e.check(err)
	go k.Run(e.t.Context())
	cl := e.clientOn(&view{net: e.net, node: name}, name, "a", func(cfg *node.Config) {
		cfg.Security, cfg.HTTPSAddress, cfg.Gossip.KeyID, cfg.Gossip.AdvertiseReconnectTimeout = k, "127.0.0.1:0", k.KeyID(), 5*time.Second
	})
	e.expect(name, "passing")
	return cl, k
}

// expect waits for the serfHealth status of a node on every server. It is empty if the node is not in the catalog.
func (e *enrolling) expect(name, want string) {
	e.t.Helper()
	Eventually(e.t, fmt.Sprintf("node %s to be %q", name, want), func() error {
		for _, server := range e.Names() {
			got := ""
			for _, n := range e.Node(server).NodesHealth() {
				if n.Node.Node == name {
					got = n.Checks[0].Status
				}
			}
			if got != want {
				return errors.New(got)
			}
		}
		return nil
	})
}

func (e *enrolling) refused(name, token, want string) {
	e.t.Helper()
	ctx, cancel := context.WithTimeout(e.t.Context(), 2*time.Second)
	defer cancel()
	if _, err := enroll.Start(ctx, e.machine(name, token)); err == nil || !strings.Contains(err.Error(), want) {
		e.t.Errorf("node %s: got %v, want %q", name, err, want)
	}
}

// A node enrolls, serves across a CA rotation and a restart of all servers, and leaves the catalog when its machine disappears.
//
// Without Mux.handshakeFailed, the read after the rotation fails. Without gossip's ReconnectTag, the node stays in the catalog.
func TestEnrollment(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		e := newEnrolling(t)
		e.enableACLs("deny")
		token := e.token("enroll", `enroll_prefix "web-" { policy = "write" }`).SecretID
		cl, keeper := e.start("web-1", token)
		if !keeper.Current().ClientNode {
			t.Error("the certificate allows the node to be a server")
		}
		for _, r := range [][3]string{
			{http.MethodGet, "/v1/kv/k"}, {http.MethodPut, "/v1/catalog/register", `{"Node": "web-9", "Address": "127.0.0.9"}`}, {http.MethodGet, "/v1/agent/self"},
		} {
			if status, text := e.request(cl, r[0], r[1]+"?token="+token, r[2]); status != http.StatusForbidden {
				t.Errorf("%s with the enrollment token: %d %s", r[1], status, text)
			}
		}
		// A server that has not heard of the node recognizes it by its address, which all nodes of this test share.
		for _, server := range e.Names() {
			e.awaitMembers(server, "a:alive b:alive c:alive web-1:alive")
		}
		e.refused("web-1", token, context.DeadlineExceeded.Error()) // the node waits until its name is free

		e.rotate("second")
		for _, name := range e.Names() {
			e.Kill(name)
		}
		for _, name := range e.Names() {
			e.Start(name)
		}
		if status, text := e.request(cl, http.MethodGet, "/v1/kv/k?raw&token="+e.root, ""); status != http.StatusOK || text != "v" {
			t.Errorf("after the rotation: %d %s", status, text)
		}
		e.start("web-2", token)
		e.awaitMembers("a", "a:alive b:alive c:alive web-1:alive web-2:alive")

		e.stopClient(cl) // without leaving
		e.expect("web-1", "critical")
		e.expect("web-1", "")
		e.start("web-1", token)
	})
}

// A move needs client nodes while the cluster is closed. A renewal is the same request.
func TestEnrollmentDuringAMigration(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		e := newEnrolling(t)
		e.enableACLs("deny")
		token := e.token("enroll", `enroll_prefix "web-" { policy = "write" }`).SecretID
		e.expectResponse(e.Node("a"), "PUT "+migrateproto.Path+"?token="+e.root, `{"source": "Consul dc1"}`, http.StatusOK, "")
		e.start("web-1", token)
		e.refused("db-1", token, "lacks permission")
		e.refused("web-2", "5d0c2a4e-0000-4000-8000-000000000001", context.DeadlineExceeded.Error()) // it waits for the next copy
	})
}

func TestEnrollmentIsRefused(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		e := newEnrolling(t)
		e.refused("web-1", "any", "ACLs are disabled")
		e.enableACLs("allow") // a default policy of allow does not grant enrollment
		web := e.token("enroll", `enroll_prefix "web-" { policy = "write" }`)
		e.refused("web-1", "", "the anonymous token cannot enroll")
		e.refused("db-1", web.SecretID, `lacks permission 'enroll:write' on "db-1". Add enroll_prefix`)
		e.refused("web-1", e.token("nodes", `node_prefix "" { policy = "write" }`).SecretID, "lacks permission 'enroll:write'")
		e.refused("b.7c1e90d2", e.root, "the node name is invalid") // the ID of a server
		e.refused("B", e.root, "is the name of a server")
		e.check(e.apiClientWithToken(e.root, "a").DeleteACLToken(t.Context(), web.AccessorID))
		e.refused("web-1", web.SecretID, "does not exist or has expired. Create a token")
	})
}

// A failed client node that is pruned leaves the catalog.
func TestPrunedNodeLeavesCatalog(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		e := &enrolling{Cluster: New(t, Options{Configure: gossiping}), t: t}
		cl := e.client("web", "a")
		e.expect("web", "passing")
		e.stopClient(cl)
		e.expect("web", "critical")
		e.awaitMembers("a", "a:alive b:alive c:alive web:failed")
		e.check(e.Node("a").Gossip().ForceLeave("web", true))
		e.expect("web", "")
	})
}
