// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package enrollment

import (
	"slices"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/features/catalog"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/gossip"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

func TestCheckName(t *testing.T) {
	member := func(name, key string, status gossip.Status) gossip.Member {
		return gossip.Member{Name: name, Address: "10.0.0.1:8300", Status: status, Tags: map[string]string{gossip.KeyTag: key}}
	}
	registered := func(name string, status gossip.Status) api.CatalogRegistration {
		return catalog.ClientRegistration(new(member(name, "", status)), "dc1")
	}
	state, former := kv.New(), registered("former", gossip.Failed)
	former.Service = &api.NodeService{ID: contract.ServersName, Service: contract.ServersName}
	for _, r := range []api.CatalogRegistration{
		registered("alive", gossip.Alive), registered("failed", gossip.Failed), registered("unseen", gossip.Alive), registered("cut-off", gossip.Alive),
		{Node: "external", Address: "10.0.0.1"}, former,
	} {
		cmd, err := kv.Register(&r)
		if err == nil {
			_, err = state.Apply(kv.AppendBatch(nil, cmd))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	c := Cluster{Servers: []contract.Server{{Name: "a"}}, Catalog: state.Catalog(), Members: []gossip.Member{
		{Name: "joining", Status: gossip.Failed, Tags: map[string]string{"role": "consul"}}, member("declared", "", gossip.Alive),
		member("alive", "own", gossip.Alive), member("failed", "own", gossip.Failed), member("left", "own", gossip.Left), member("cut-off", "own", gossip.Failed),
	}}
	for _, tc := range []struct{ name, key, want string }{
		{"new", "other", ""}, {"failed", "other", ""}, {"left", "other", ""}, {"alive", "own", ""}, {"cut-off", "own", ""},
		{"a", "other", "server"}, {"A", "other", "server"}, {"joining", "other", "server"}, {"former", "other", "server"},
		{"alive", "other", "alive"}, {"ALIVE", "own", "alive"}, {"declared", "other", "alive"}, {"unseen", "other", "alive"},
		{"cut-off", "other", "alive"}, {"external", "other", "alive"},
	} {
		if got := c.checkName(tc.name, tc.key, "10.0.0.2"); (got == nil) != (tc.want == "") || got != nil && !strings.HasSuffix(got.Why, tc.want) {
			t.Errorf("%s with key %s: got %v, want %q", tc.name, tc.key, got, tc.want)
		}
	}
	for name, allowed := range map[string]bool{"unseen": true, "alive": false, "cut-off": false, "external": false} {
		if got := c.checkName(name, "other", "10.0.0.1"); (got == nil) != allowed {
			t.Errorf("%s from its own address: %v", name, got)
		}
	}
}

func TestHosts(t *testing.T) {
	for claimed, want := range map[string][]string{"10.0.0.5": {"10.0.0.5"}, "10.0.0.1": nil, "kv.internal": nil} {
		if got := hosts(claimed, "10.0.0.5:41000")[3:]; !slices.Equal(got, want) {
			t.Errorf("%s: got %v besides loopback", claimed, got)
		}
	}
}
