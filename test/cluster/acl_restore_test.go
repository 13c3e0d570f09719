// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"net/http"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
)

// The index of a list must rise when a policy returns, or a watcher would keep the list without it. That fails without the second
// write of aclhttp.asUpdate.
func TestRestoredPolicyRaisesTheIndexOfLists(t *testing.T) {
	t.Parallel()
	c := New(t, Options{Servers: 1, Configure: func(cfg *node.Config) {
		cfg.Restrictions.ACL = node.ACLConfig{Enabled: true, Deny: true, InitialManagementToken: "root"}
	}})
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	clientOf := func(token string) *api.Client {
		client, err := api.New(api.Config{Addresses: []string{c.Node(c.Leader("default")).HTTPAddr()}, Header: http.Header{"X-Consul-Token": {token}}})
		must(err)
		t.Cleanup(client.Close)
		return client
	}
	ctx, admin := t.Context(), clientOf("root")
	Eventually(t, "a write", func() error { return admin.Put(ctx, "app/a", nil, api.Write{}) })
	policy, err := admin.SetACLPolicy(ctx, api.ACLPolicy{Name: "app", Rules: `key_prefix "app/" { policy = "read" }`})
	must(err)
	token, err := admin.CreateACLToken(ctx, api.ACLToken{Policies: []api.ACLLink{{ID: policy.ID}}})
	must(err)
	must(admin.DeleteACLPolicy(ctx, policy.ID))
	_, before, err := admin.List(ctx, "app/", api.Read{})
	must(err)
	if _, err := admin.SetACLPolicy(ctx, policy); err == nil {
		t.Error("an ordinary update has created the policy")
	}
	_, err = admin.RestoreACLPolicy(ctx, policy)
	must(err)
	keys, after, err := clientOf(token.SecretID).List(ctx, "app/", api.Read{})
	if err != nil || len(keys) != 1 || after.Index <= before.Index {
		t.Errorf("the list has %d keys at index %d, after %d: %v", len(keys), after.Index, before.Index, err)
	}
}
