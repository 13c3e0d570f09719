// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package bootstrap

import (
	"context"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
)

func TestChooseID(t *testing.T) {
	list := func(names string) (servers []contract.Server) {
		for _, name := range strings.Split(names, "") {
			servers = append(servers, contract.Server{Name: name, Address: name + ":8300"})
		}
		return servers
	}
	has := func(id, names string) announcement {
		return announcement{Cluster: "orders", ClusterID: id, Servers: list(names)}
	}
	refused := announcement{keyErr: peernet.ErrKey}
	moved := has("old", "abcd")
	moved.Servers[3].Address = "elsewhere:8300"
	for name, tc := range map[string]struct {
		responses []announcement
		id, wait  string
	}{
		"no response":                    {responses: []announcement{{}}, id: "derived"},
		"a new cluster":                  {responses: []announcement{has("derived", "abcd")}, id: "derived"},
		"the list was extended":          {responses: []announcement{has("old", "dcba")}, id: "old"},
		"only one server was reloaded":   {responses: []announcement{has("old", "abc"), has("old", "abcd")}, id: "old"},
		"other new servers":              {responses: []announcement{has("derived", "abcd"), has("derived", "abcd"), has("old", "abcd")}, id: "old"},
		"no server was reloaded":         {responses: []announcement{has("old", "abc")}, wait: "reload them"},
		"a foreign cluster":              {responses: []announcement{has("other", "axy")}, wait: "belongs to the cluster with id other"},
		"a foreign server among its own": {responses: []announcement{has("other", "axy"), has("derived", "abcd")}, id: "derived"},
		"the name has another address":   {responses: []announcement{moved}, wait: "d=elsewhere:8300"},
		"another cluster name":           {responses: []announcement{{Cluster: "billing", ClusterID: "other", Servers: list("abcd")}}, id: "derived"},
		"another gossip key":             {responses: []announcement{refused, {}}, wait: "no common gossip key"},
		"one server has another key":     {responses: []announcement{refused, has("old", "abcd")}, id: "old"},
		"one founder has another key":    {responses: []announcement{refused, has("derived", "abcd")}, id: "derived"},
		"two clusters":                   {responses: []announcement{has("old", "abcd"), has("other", "abcd")}, wait: "different clusters"},
		"two clusters, one with more":    {responses: []announcement{has("old", "abcd"), has("aaa", "abcd"), has("old", "abcd")}, id: "old"},
	} {
		id, wait := chooseID("orders", list("abcd"), "derived", tc.responses)
		if id != tc.id || !strings.Contains(wait, tc.wait) || (wait == "") != (tc.wait == "") {
			t.Errorf("%s: id %q, wait %q", name, id, wait)
		}
	}
}

func TestChooseAgain(t *testing.T) {
	servers := []contract.Server{{Name: "a", Address: "a:8300"}, {Name: "b", Address: "b:8300"}}
	silent := []announcement{{}, {}}
	for name, tc := range map[string]struct {
		responses        []announcement
		reason, id, wait string
	}{
		"the first server of a new cluster": {responses: silent, id: "derived"},
		"the others restart":                {responses: silent, reason: "reload them", wait: "reload them"},
		"the others were reloaded":          {responses: []announcement{{Cluster: "orders", ClusterID: "old", Servers: servers}}, reason: "reload them", id: "old"},
		"the others were emptied":           {responses: []announcement{{Cluster: "orders"}}, reason: "reload them", id: "derived"},
	} {
		id, wait := chooseAgain("orders", servers, "derived", tc.responses, tc.reason)
		if id != tc.id || wait != tc.wait {
			t.Errorf("%s: id %q, wait %q", name, id, wait)
		}
	}
}

// The reason from before the search remains if no server responds to its first attempt.
func TestListedSearchKeepsTheEarlierReason(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel() // ends the search after that attempt
	s := &ListedSearch{Mux: new(peernet.Mux), Options: Options{Logger: hclog.NewNullLogger()}, Derived: "derived", Reason: "reload them"}
	founding, _ := s.Run(ctx)
	if _, why := s.Progress(); founding.ClusterID != "" || why != s.Reason {
		t.Errorf("id %q, wait %q", founding.ClusterID, why)
	}
}
