// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package clients

import (
	"fmt"
	"strings"
	"testing"
	"time"

	consul "github.com/hashicorp/consul/api"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/test/cluster"
)

// set changes cluster settings using token, and waits until every node has applied them.
func set(t *testing.T, c *cluster.Cluster, token string, settings map[string]string) {
	t.Helper()
	cfg := api.Config{Addresses: []string{c.Node(c.Leader("default")).HTTPAddr()}}
	if token != "" {
		cfg.Header = map[string][]string{"X-Consul-Token": {token}}
	}
	ours := must(api.New(cfg))(t)
	defer ours.Close()
	all := map[string]*string{}
	for name, value := range settings {
		all[name] = &value
	}
	if err := ours.SetSettings(t.Context(), all); err != nil {
		t.Fatal(err)
	}
	for _, name := range c.Names() {
		cluster.Eventually(t, "node "+name+" to apply the settings", func() error { return applied(c, name, settings) })
	}
}

// withToken returns a Consul client that connects to node and authenticates with token.
func withToken(t *testing.T, c *cluster.Cluster, node, token string) *consul.Client {
	t.Helper()
	return must(consul.NewClient(&consul.Config{Address: c.Node(node).HTTPAddr(), Token: token}))(t)
}

// only enables ACLs with a default policy of deny and creates a token with the given rules. It returns the token's
// secret once every node can resolve it.
func only(t *testing.T, c *cluster.Cluster, rules string) string {
	t.Helper()
	set(t, c, "", map[string]string{"acl.enabled": "true", "acl.default_policy": "deny"})
	at := c.Leader("default")
	first, _, err := client(t, c, at).ACL().Bootstrap()
	if err != nil {
		t.Fatal(err)
	}
	admin := withToken(t, c, at, first.SecretID).ACL()
	policy, _, err := admin.PolicyCreate(&consul.ACLPolicy{Name: "only", Rules: rules}, nil)
	if err != nil {
		t.Fatal(err)
	}
	token, _, err := admin.TokenCreate(&consul.ACLToken{Policies: []*consul.ACLTokenPolicyLink{{ID: policy.ID}}}, nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range c.Names() {
		cluster.Eventually(t, "node "+name+" to resolve the token", func() error {
			_, _, err := withToken(t, c, name, token.SecretID).ACL().TokenReadSelf(nil)
			return err
		})
	}
	return token.SecretID
}

// refuses checks that err contains words, the text by which Consul clients recognize the error.
func refuses(t *testing.T, what, words string, err error) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), words) {
		t.Errorf("%s: %v, want %q", what, err, words)
	}
}

// TestACLs enables ACLs while a client holds a lock, and manages tokens, policies and roles with the Consul client.
func TestACLs(t *testing.T) {
	c := start(t)
	at := c.Follower("default")
	const early = "7d2f1c1e-52f4-4b7c-8d0c-4e1f6a3b9c55" // configured in a client before ACLs are enabled
	before := withToken(t, c, at, early)
	_, _, err := before.ACL().TokenReadSelf(nil)
	refuses(t, "while ACLs are off", "ACL support disabled", err)
	anybody := client(t, c, at)
	lock := must(anybody.LockOpts(&consul.LockOptions{Key: "app/lock", SessionTTL: "10s"}))(t)
	lost := must(lock.Lock(nil))(t)

	set(t, c, "", map[string]string{"acl.enabled": "true"})
	first, _, err := anybody.ACL().Bootstrap()
	if err != nil {
		t.Fatal(err)
	}
	_, _, err = anybody.ACL().Bootstrap()
	refuses(t, "a second bootstrap", "ACL bootstrap no longer allowed", err)
	admin := withToken(t, c, at, first.SecretID).ACL()
	policy, _, err := admin.PolicyCreate(&consul.ACLPolicy{Name: "app", Rules: `key_prefix "app/" { policy = "write" } session_prefix "" { policy = "write" }`}, nil)
	if err != nil {
		t.Fatal(err)
	}
	if got, _, err := admin.PolicyReadByName("app", nil); err != nil || got.ID != policy.ID || got.Rules != policy.Rules {
		t.Errorf("the policy is %+v, %v", got, err)
	}
	role, _, err := admin.RoleCreate(&consul.ACLRole{Name: "apps", Policies: []*consul.ACLRolePolicyLink{{Name: "app"}}}, nil)
	if err != nil {
		t.Fatal(err)
	}
	app, _, err := admin.TokenCreate(&consul.ACLToken{SecretID: early, Description: "the app", Roles: []*consul.ACLTokenRoleLink{{ID: role.ID}}, ServiceIdentities: []*consul.ACLServiceIdentity{{ServiceName: "web"}}}, nil)
	if err != nil {
		t.Fatal(err)
	}

	// A client with a token keeps working when the default policy becomes deny, and keeps a lock that it acquired
	// earlier.
	mine := must(before.LockOpts(&consul.LockOptions{Key: "app/mine", SessionTTL: "10s"}))(t)
	mineLost := must(mine.Lock(nil))(t)
	if err := lock.Unlock(); err != nil {
		t.Errorf("releasing a lock acquired before ACLs were enabled: %v", err)
	}
	<-lost // closed by Unlock
	set(t, c, first.SecretID, map[string]string{"acl.default_policy": "deny"})
	held, _, err := before.KV().Get("app/mine", nil)
	if err != nil || held.Session == "" {
		t.Fatalf("the lock is %+v, %v", held, err)
	}
	if s, _, err := before.Session().Renew(held.Session, nil); err != nil || s == nil {
		t.Errorf("renewing the lock's session: %+v, %v", s, err)
	}
	select {
	case <-mineLost:
		t.Error("the lock was lost when the default policy became deny")
	default:
	}
	if err := mine.Unlock(); err != nil {
		t.Error(err)
	}

	// These operations succeed with the token and are denied without it.
	for what, try := range map[string]func(*consul.Client) error{
		"a key": func(c *consul.Client) error {
			_, err := c.KV().Put(&consul.KVPair{Key: "app/k", Value: []byte("v")}, nil)
			return err
		},
		"a session": func(c *consul.Client) error {
			_, _, err := c.Session().CreateNoChecks(nil, nil)
			return err
		},
		"a service": func(c *consul.Client) error {
			return c.Agent().ServiceRegister(&consul.AgentServiceRegistration{Name: "web", Port: 80})
		},
	} {
		if err := try(before); err != nil {
			t.Errorf("%s, with the token: %v", what, err)
		}
		refuses(t, what+", without one", "Permission denied", try(anybody))
	}
	_, err = before.KV().Put(&consul.KVPair{Key: "other"}, nil)
	refuses(t, "another key", "Permission denied", err)
	cluster.Eventually(t, "the service to be visible only with the token", func() error {
		return seen(before, anybody)
	})

	self, _, err := before.ACL().TokenReadSelf(nil)
	if err != nil || self.AccessorID != app.AccessorID || self.SecretID != early || len(self.Roles) != 1 || self.Roles[0].Name != "apps" {
		t.Errorf("reading the client's own token: %+v, %v", self, err)
	}
	clone, _, err := admin.TokenClone(app.AccessorID, "another", nil)
	if err != nil || clone.SecretID == early {
		t.Fatal(clone, err)
	}
	other := withToken(t, c, at, clone.SecretID)
	if _, _, err := other.KV().Get("app/k", nil); err != nil {
		t.Error(err)
	}

	// A blocking query must not return the change if its token is deleted while it waits.
	pair, meta, err := other.KV().Get("app/k", nil)
	if err != nil || pair == nil {
		t.Fatal(pair, err)
	}
	waited := make(chan error, 1)
	go func() {
		_, _, err := other.KV().Get("app/k", &consul.QueryOptions{WaitIndex: meta.LastIndex, WaitTime: time.Minute})
		waited <- err
	}()
	if _, err := admin.TokenDelete(clone.AccessorID, nil); err != nil {
		t.Fatal(err)
	}
	if _, err := before.KV().Put(&consul.KVPair{Key: "app/k", Value: []byte("secret")}, nil); err != nil {
		t.Fatal(err)
	}
	refuses(t, "blocking query with a deleted token", "ACL not found", <-waited)
	if all, _, err := admin.TokenList(nil); err != nil || len(all) != 3 { // the bootstrap, anonymous and app tokens
		t.Errorf("%d tokens, %v", len(all), err)
	}
}

// applied returns an error unless the node has applied the settings.
func applied(c *cluster.Cluster, name string, settings map[string]string) error {
	is := c.Node(name).Settings().Settings
	for key, value := range settings {
		if is[key] != value {
			return fmt.Errorf("%s = %q", key, is[key])
		}
	}
	return nil
}

// seen returns an error unless the first client (may) sees the service "web" and the second client (mayNot) sees no
// services.
func seen(may, mayNot *consul.Client) error {
	all, _, err := may.Catalog().Service("web", "", nil)
	if err == nil && len(all) != 1 {
		err = fmt.Errorf("%d services", len(all))
	}
	if err != nil {
		return err
	}
	none, _, err := mayNot.Catalog().Services(nil)
	if err == nil && len(none) != 0 {
		err = fmt.Errorf("a client without permission sees %v", none)
	}
	return err
}
