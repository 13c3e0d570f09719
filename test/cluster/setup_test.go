// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/sdk/freeport"
	"github.com/miekg/dns"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/store"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

const (
	ownerToken = "owner"
	closedText = "accepts no clients until its restore and ACL setup are complete"
)

// awaitingSetup starts a new cluster that is closed to clients, and backs up to dir unless that is empty.
func awaitingSetup(t *testing.T, o Options, dir string) *Cluster {
	t.Helper()
	configure := o.Configure
	o.ID, o.AwaitSetup = "77777777-0000-4000-8000-000000000002", true
	o.Configure = func(cfg *node.Config) {
		cfg.OwnerToken = func(secret string) bool { return secret == ownerToken }
		if dir != "" {
			cfg.Backup = options.Backup{Destination: "file://" + dir, RetainCount: 1}
		}
		if configure != nil {
			configure(cfg)
		}
	}
	c := New(t, o)
	c.Leader("default")
	return c
}

// saveBackup stores an archive of the cluster in dir.
func (c *Cluster) saveBackup(dir, name string) []byte {
	c.tb.Helper()
	var b bytes.Buffer
	if err := errors.Join(c.apiClientWithToken("", "a").SaveSnapshot(c.tb.Context(), &b, api.Read{}), os.WriteFile(filepath.Join(dir, name), b.Bytes(), 0o600)); err != nil {
		c.tb.Fatal(err)
	}
	return b.Bytes()
}

func TestSetupRestoresAndOpens(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		ctx, dir := t.Context(), t.TempDir()
		const good, damaged = "test-5f1d3c52-91b04c7a-19990101T110000Z.snap", "test-5f1d3c52-91b04c7a-19990101T120000Z.snap"
		old := New(t, Options{Servers: 1, Stores: 2})
		old.Put("a", "k", "older")
		old.saveBackup(dir, "test-5f1d3c52-91b04c7a-19990101T100000Z.snap")
		old.Put("a", "k", "restored")
		whole := old.saveBackup(dir, good)
		if err := os.WriteFile(filepath.Join(dir, damaged), whole[:len(whole)-10], 0o600); err != nil {
			t.Fatal(err)
		}

		c := awaitingSetup(t, Options{Stores: 2, Configure: gossiping}, dir)
		cl := c.client("x", "a")
		c.awaitResponse(cl, "/v1/status/leader", "127.0.0.1")
		closed := func() {
			t.Helper()
			for _, at := range []interface{ HTTPAddr() string }{c.Node("a"), c.Node("b"), cl} {
				for _, request := range []string{
					"GET /v1/kv/k", "GET /v1/kv/k?stale", "PUT /v1/kv/k", "PUT /v1/kv/k?token=" + ownerToken, "PUT /v1/acl/bootstrap", "GET /v1/catalog/nodes",
					"PUT /v1/agent/service/register", "GET /v1/snapshot", "PUT /v1/operator/settings?token=" + ownerToken,
				} {
					c.expectResponse(at, request, "{}", http.StatusServiceUnavailable, closedText)
				}
				c.expectResponse(at, "GET /_status/ready", "", http.StatusServiceUnavailable, "not ready")
				for _, request := range []string{"PUT /v1/operator/setup", "PUT /v1/operator/setup/restore?token=other", "PUT /v1/snapshot"} {
					c.expectResponse(at, request, "{}", http.StatusForbidden, "owner token")
				}
			}
			if s := c.Node("c").Stores(); !s.SetupPending || !strings.Contains(fmt.Sprint(s.Problems), "accepts no clients") {
				t.Errorf("status: %+v", s)
			}
			if files, err := os.ReadDir(dir); err != nil || len(files) != 3 {
				t.Errorf("backups while the cluster is closed: %v, %v", files, err)
			}
		}
		restart := func() {
			for _, name := range c.Names() {
				c.Stop(name)
				c.Start(name)
				c.Leader("default")
				c.Leader("p2")
			}
		}
		closed()

		for range 2 { // an apply that was killed repeats it
			done, err := c.apiClientWithToken(ownerToken, c.Follower("default")).RestoreBackup(ctx, api.BackupRestore{From: "file://" + dir})
			if err != nil || done.Archive.Name != good || len(done.Skipped) != 1 || done.Skipped[0].Name != damaged {
				t.Fatalf("restore: %+v, %v", done, err)
			}
			restart()
			c.awaitResponse(cl, "/v1/status/leader", "127.0.0.1")
			closed()
		}

		owner := c.apiClientWithToken(ownerToken, "b")
		if err := owner.CompleteSetup(ctx, map[string]*string{"acl.enabled": new("maybe")}); err == nil {
			t.Error("an invalid setting was accepted")
		}
		closed()
		if err := owner.CompleteSetup(ctx, map[string]*string{"acl.enabled": new("true"), "acl.default_policy": new("deny")}); err != nil {
			t.Fatal(err)
		}
		for _, at := range []interface{ HTTPAddr() string }{c.Node("a"), c.Node("b"), c.Node("c"), cl} {
			c.awaitResponse(at, "/_status/ready", "ready\n")
			c.expectResponse(at, "GET /v1/kv/k", "", http.StatusForbidden, "Permission denied")
		}
		if _, err := owner.RestoreBackup(ctx, api.BackupRestore{From: "file://" + dir}); err == nil || !strings.Contains(err.Error(), "already complete") {
			t.Errorf("a restore into the open cluster: %v", err)
		}

		c.expectResponse(c.Node("b"), "PUT /v1/kv/later?token="+ownerToken, "v", http.StatusOK, "true")
		s, err := owner.Setup(ctx)
		if err != nil || s.Pending || s.ACLBootstrapOpen || !s.ACLBootstrapRestricted {
			t.Fatalf("setup: %+v, %v", s, err)
		}
		for key, want := range map[string]bool{"k": true, "later": false} {
			if pair, _, err := owner.Get(ctx, key, api.Read{}); err != nil || s.Restored.HasKey("default", pair.ModifyIndex) != want {
				t.Errorf("%s is %+v, restored are %+v: %v", key, pair, s.Restored, err)
			}
		}

		var own []string
		Eventually(t, "the first backup", func() (err error) {
			if own, err = filepath.Glob(filepath.Join(dir, "test-77777777-*.snap")); err == nil && len(own) == 0 {
				err = errors.New("none yet")
			}
			return err
		})
		b, err := os.ReadFile(own[0])
		if err != nil {
			t.Fatal(err)
		}
		if _, keys := keysOf(t, b); !keys["k"] {
			t.Errorf("the first backup has %v", keys)
		}
		restart()
		if kept, err := filepath.Glob(filepath.Join(dir, "test-5f1d3c52-*")); err != nil || len(kept) != 3 {
			t.Errorf("the old cluster's backups: %v, %v", kept, err)
		}
		// A server must know that the cluster is open even before it hears from a leader.
		if id, err := store.Read(c.Config("a").Stores[0].Path); err != nil || id.AwaitSetup {
			t.Errorf("identity: %+v, %v", id, err)
		}
	})
}

func TestSetupDoesNotGuess(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		c := awaitingSetup(t, Options{Servers: 1}, "")
		restore := func(from string) (api.BackupRestored, error) {
			return c.apiClientWithToken(ownerToken, "a").RestoreBackup(t.Context(), api.BackupRestore{From: "file://" + dir + from})
		}
		refused := func(from, want string) {
			t.Helper()
			if done, err := restore(from); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("restore from %q: %+v, %v; want %q", from, done, err, want)
			}
		}
		refused("", "no backup was found")
		refused("/missing", "no such file")
		if err := os.WriteFile(filepath.Join(dir, "broken-00000000-19990101T100000Z.snap"), []byte("x"), 0o600); err != nil {
			t.Fatal(err)
		}
		refused("", "no backup is intact")

		old := New(t, Options{Servers: 1})
		old.Put("a", "k", "production")
		old.saveBackup(dir, "test-5f1d3c52-91b04c7a-19990101T100000Z.snap")
		old.Put("a", "k", "copy")
		old.saveBackup(dir, "test-5f1d3c52-22222222-19990101T110000Z.snap")
		refused("", "test-5f1d3c52-91b04c7a-* (newest: 1999-01-01T10:00:00Z)")
		refused("/test-*", "several clusters")
		refused("/other.snap", "no backup was found")
		if _, err := restore("/test-5f1d3c52-91b04c7a-*"); err != nil {
			t.Fatal(err)
		}
		if err := c.apiClientWithToken(ownerToken, "a").CompleteSetup(t.Context(), nil); err != nil {
			t.Fatal(err)
		}
		c.expectResponse(c.Node("a"), "GET /v1/kv/k?raw", "", http.StatusOK, "production")
	})
}

func TestSetupClosesDNS(t *testing.T) {
	t.Parallel() // in real time: DNS needs a real socket
	address := fmt.Sprintf("127.0.0.1:%d", freeport.GetOne(t))
	c := awaitingSetup(t, Options{Servers: 1, Configure: func(cfg *node.Config) { cfg.DNSAddress = address }}, "")
	responds := func(rcode int) func() error {
		return func() error {
			m, _, err := (&dns.Client{Timeout: 10 * time.Second}).Exchange(new(dns.Msg).SetQuestion("consul.service.consul.", dns.TypeSRV), address)
			if err == nil && m.Rcode != rcode {
				err = fmt.Errorf("%v", m)
			}
			return err
		}
	}
	owner := c.apiClientWithToken(ownerToken, "a")
	if _, err := owner.Setup(t.Context()); err != nil { // the server has caught up
		t.Fatal(err)
	}
	if err := responds(dns.RcodeServerFailure)(); err != nil {
		t.Error(err)
	}
	if err := owner.CompleteSetup(t.Context(), nil); err != nil {
		t.Fatal(err)
	}
	Eventually(t, "a DNS response", responds(dns.RcodeSuccess))
}

// A management token closes ACL bootstrap for good, however it was created.
func TestManagementTokenClosesBootstrap(t *testing.T) {
	t.Parallel()
	management := []api.ACLLink{{Name: "global-management"}}
	for name, create := range map[string]func(*testing.T, *api.Client, api.ACLToken, api.ACLRole) error{
		"new token": func(t *testing.T, c *api.Client, _ api.ACLToken, _ api.ACLRole) error {
			_, err := c.CreateACLToken(t.Context(), api.ACLToken{Policies: management})
			return err
		},
		"updated token": func(t *testing.T, c *api.Client, token api.ACLToken, _ api.ACLRole) error {
			token.Policies = management
			_, err := c.UpdateACLToken(t.Context(), token)
			return err
		},
		"updated role": func(t *testing.T, c *api.Client, _ api.ACLToken, role api.ACLRole) error {
			role.Policies = management
			_, err := c.SetACLRole(t.Context(), role)
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			virtual.Test(t, func(t *testing.T) {
				ctx := t.Context()
				must := func(err error) {
					t.Helper()
					if err != nil {
						t.Fatal(err)
					}
				}
				c := awaitingSetup(t, Options{Servers: 1}, "")
				owner := c.apiClientWithToken(ownerToken, "a")
				must(owner.CompleteSetup(ctx, map[string]*string{"acl.enabled": new("true")}))
				role, err := owner.SetACLRole(ctx, api.ACLRole{Name: "r"})
				must(err)
				token, err := owner.CreateACLToken(ctx, api.ACLToken{Roles: []api.ACLLink{{ID: role.ID}}})
				must(err)
				if s, err := owner.Setup(ctx); err != nil || !s.ACLBootstrapOpen {
					t.Errorf("without a management token: %+v, %v", s, err)
				}

				must(create(t, owner, token, role))
				all, err := owner.ACLTokens(ctx)
				must(err)
				for _, token := range all[1:] { // the first is the anonymous one
					must(owner.DeleteACLToken(ctx, token.AccessorID))
				}
				if s, err := owner.Setup(ctx); err != nil || s.ACLBootstrapOpen {
					t.Errorf("after a management token: %+v, %v", s, err)
				}
				refusal := c.expectResponse(c.Node("a"), "PUT /v1/acl/bootstrap", "", http.StatusForbidden, "no longer allowed")

				_, index, _ := strings.Cut(strings.TrimSuffix(refusal, ")"), "reset index: ")
				must(os.WriteFile(filepath.Join(c.Config("a").Stores[0].Path, "acl-bootstrap-reset"), []byte(index), 0o600))
				c.expectResponse(c.Node("a"), "PUT /v1/acl/bootstrap", "", http.StatusOK, "SecretID")
			})
		})
	}
}

// TestSetupRestrictsBootstrap: the entry that opens a cluster with default deny also reserves its bootstrap for a server's owner.
func TestSetupRestrictsBootstrap(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		settings   map[string]*string
		restricted bool
	}{
		"deny":     {map[string]*string{"acl.default_policy": new("deny")}, true},
		"allow":    {map[string]*string{}, false},
		"disabled": {map[string]*string{"acl.default_policy": new("deny"), "acl.restrict_bootstrap": new("false")}, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			virtual.Test(t, func(t *testing.T) {
				ctx := t.Context()
				c := awaitingSetup(t, Options{Configure: func(cfg *node.Config) { cfg.Restrictions.ACL.RecoveryToken = "recovery" }}, "")
				owner := c.apiClientWithToken(ownerToken, "a")
				tc.settings["acl.enabled"] = new("true")
				if err := owner.CompleteSetup(ctx, tc.settings); err != nil {
					t.Fatal(err)
				}
				if s, err := owner.Setup(ctx); err != nil || s.ACLBootstrapRestricted != tc.restricted || s.ACLBootstrapOpen == tc.restricted {
					t.Errorf("%+v, %v", s, err)
				}
				if !tc.restricted {
					c.expectResponse(c.Node("a"), "PUT /v1/acl/bootstrap", "", http.StatusOK, "SecretID")
					return
				}
				for _, node := range []string{"c", "b", "a"} {
					Eventually(t, node+" accepts clients", func() error {
						_, err := c.apiClientWithToken("", node).BootstrapACLs(ctx, "")
						if err == nil {
							t.Fatalf("node %s created a management token", node)
						}
						if errors.Is(err, api.ErrPermissionDenied) {
							return nil
						}
						return err
					})
				}
				if _, err := c.apiClientWithToken(ownerToken, "b").BootstrapACLs(ctx, ""); err != nil {
					t.Errorf("with the owner token: %v", err)
				}
				for _, token := range []string{ownerToken, "recovery"} {
					refusal := c.expectResponse(c.Node("b"), "PUT /v1/acl/bootstrap?token="+token, "", http.StatusForbidden, "no longer allowed")
					_, index, _ := strings.Cut(strings.TrimSuffix(refusal, ")"), "reset index: ")
					if err := os.WriteFile(filepath.Join(c.Config("b").Stores[0].Path, "acl-bootstrap-reset"), []byte(index), 0o600); err != nil {
						t.Fatal(err)
					}
					c.expectResponse(c.Node("b"), "PUT /v1/acl/bootstrap", "", http.StatusForbidden, "after a reset requires")
					c.expectResponse(c.Node("b"), "PUT /v1/agent/token/agent_recovery?token="+ownerToken, `{"Token": "chosen"}`, http.StatusOK, "")
					c.expectResponse(c.Node("b"), "PUT /v1/acl/bootstrap?token=chosen", "", http.StatusForbidden, "after a reset requires")
					c.expectResponse(c.Node("b"), "PUT /v1/acl/bootstrap?token="+token, "", http.StatusOK, "SecretID")
				}
			})
		})
	}
}

// ACL bootstrap also reads the state of the setup, and a server that is joining must tell its clients to retry.
func TestSetupOnJoiningServer(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Unused: true, Absent: "c"})
		c.Isolate("c", true)
		joining := c.Start("c")
		c.expectResponse(joining, "GET /v1/operator/setup", "", http.StatusServiceUnavailable, "still joining")
		c.expectResponse(joining, "GET /v1/snapshot?stale", "", http.StatusConflict, "not a member of the partition")
	})
}
