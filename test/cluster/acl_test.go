// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
)

// apiClientWithToken returns an API client for the given nodes that authenticates with token. An empty token is anonymous.
func (c *Cluster) apiClientWithToken(token string, nodes ...string) *api.Client {
	c.tb.Helper()
	cfg := api.Config{Header: http.Header{}}
	for _, name := range nodes {
		cfg.Addresses = append(cfg.Addresses, c.Node(name).HTTPAddr())
	}
	if token != "" {
		cfg.Header.Set("X-Consul-Token", token)
	}
	client, err := c.newAPI(cfg)
	if err != nil {
		c.tb.Fatal(err)
	}
	c.tb.Cleanup(client.Close)
	return client
}

// TestSwitchACLsOn checks that enabling ACLs does not disturb a client that receives its token in time, and that a
// server that was down during the change never accepts a request without a token.
func TestSwitchACLsOn(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Configure: gossiping})
		c.Put("a", "k", "v")
		var writer atomic.Pointer[api.Client]
		writer.Store(c.apiClientWithToken("", c.Names()...))
		ctx, stop := context.WithCancel(t.Context())
		failed := make(chan error, 1)
		go func() {
			defer close(failed)
			for i := 0; ctx.Err() == nil; i++ {
				if err := writer.Load().Put(t.Context(), "k", fmt.Append(nil, i), api.Write{}); err != nil {
					failed <- err
					return
				}
			}
		}()
		defer stop()

		set := func(by *api.Client, settings map[string]*string) {
			t.Helper()
			if err := by.SetSettings(t.Context(), settings); err != nil {
				t.Fatal(err)
			}
		}
		set(c.apiClientWithToken("", "a"), map[string]*string{"acl.enabled": new("true")})
		var first api.ACLToken
		Eventually(t, "a first token", func() (err error) { // node b may not have applied the setting yet
			first, err = c.apiClientWithToken("", "b").BootstrapACLs(t.Context(), "")
			return err
		})
		owner := c.apiClientWithToken(first.SecretID, c.Names()...)
		if _, err := owner.SetACLPolicy(t.Context(), api.ACLPolicy{Name: "k", Rules: `key "k" { policy = "write" }`}); err != nil {
			t.Fatal(err)
		}
		token, err := owner.CreateACLToken(t.Context(), api.ACLToken{Policies: []api.ACLLink{{Name: "k"}}})
		if err != nil {
			t.Fatal(err)
		}
		writer.Store(c.apiClientWithToken(token.SecretID, c.Names()...))
		away := c.Follower("default")
		writer.Store(c.apiClientWithToken(token.SecretID, c.LeaderOther("default", away)))
		c.Stop(away)
		set(owner, map[string]*string{"acl.default_policy": new("deny")})
		c.Start(away)
		anybody, allowed := c.apiClientWithToken("", away), c.apiClientWithToken(token.SecretID, away)
		Eventually(t, "the restarted server to deny an anonymous write", func() error {
			err := anybody.Put(t.Context(), "k", []byte("anybody's"), api.Write{})
			if err == nil {
				t.Fatal("the restarted server accepted a write without a token")
			}
			if !errors.Is(err, api.ErrTokenRequired) {
				return err
			}
			return nil
		})
		if err := allowed.Put(t.Context(), "k", []byte("x"), api.Write{}); err != nil {
			t.Errorf("with a token: %v", err)
		}
		// A client node also enforces ACLs, and syncs authorized service registrations to the catalog.
		cl := c.client("x", "a")
		by := func(token string) *api.Client {
			client, err := c.newAPI(api.Config{Addresses: []string{cl.HTTPAddr()}, Header: http.Header{"X-Consul-Token": {token}}})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(client.Close)
			return client
		}
		Eventually(t, "a service of the client node", func() error {
			return by(first.SecretID).RegisterService(t.Context(), api.ServiceRegistration{Name: "web"})
		})
		if err := by(token.SecretID).RegisterService(t.Context(), api.ServiceRegistration{Name: "other"}); err == nil || !strings.Contains(err.Error(), `'service:write' on "other"`) {
			t.Errorf("registering a service without permission: %v", err)
		}
		Eventually(t, "the service in the catalog", func() error {
			all, _, err := owner.Service(t.Context(), "web", false, api.Read{})
			if err == nil && len(all) != 1 {
				err = fmt.Errorf("%d instances", len(all))
			}
			return err
		})

		for _, name := range c.Names() {
			Eventually(t, name+" to deny an anonymous read", func() error {
				if _, err := c.apiClientWithToken("", name).GetValue(t.Context(), "k", api.Read{}); !errors.Is(err, api.ErrTokenRequired) {
					return fmt.Errorf("got %w", err)
				}
				return nil
			})
		}
		stop()
		if err := <-failed; err != nil {
			t.Errorf("a write failed: %v", err)
		}
	})
}
