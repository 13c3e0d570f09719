// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package dnssource

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/memo"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/cpugate"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/lists"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrules"
)

// registerWeb registers an instance of the service web on the node n<i>.rack<i>, with the addresses 10.0.0.i and 10.0.1.i.
func registerWeb(t *testing.T, m *kv.StateMachine, i int, status string) {
	t.Helper()
	cmd, err := kv.Register(&api.CatalogRegistration{
		Node: fmt.Sprintf("n%d.rack%d", i, i), Address: fmt.Sprint("10.0.0.", i),
		Service: &api.NodeService{Service: "web", Address: fmt.Sprint("10.0.1.", i)}, Check: &api.HealthCheck{CheckID: "c", ServiceID: "web", Status: status},
	})
	if err == nil {
		_, err = m.Apply(kv.AppendBatch(nil, cmd))
	}
	if err != nil {
		t.Fatal(err)
	}
}

func webCatalog(t *testing.T) *kv.StateMachine {
	t.Helper()
	m := kv.New()
	for i := range 3 {
		registerWeb(t, m, i, api.HealthPassing)
	}
	return m
}

// dnsReader returns an identity that may read one service, and the nodes with a prefix.
func dnsReader(service, nodes string) *acl.Identity {
	return acl.NewIdentity("dns", acl.Merge([]aclrules.Rule{
		{Resource: aclrules.Service, Name: service, Access: aclrules.Read}, {Resource: aclrules.Node, Name: nodes, Prefix: true, Access: aclrules.Read},
	}), false)
}

// It fails if the cache's key lacks either fingerprint.
func TestDNSServiceIsSharedOnlyByEqualPermissions(t *testing.T) {
	m, cache := webCatalog(t), memo.New(memo.Config{})
	get := func(id *acl.Identity) any {
		s, err := visibleService(t.Context(), cache, acl.ReadableCatalog{All: m.Catalog(), ID: id}, "web")
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	first := get(dnsReader("web", "n1"))
	if get(dnsReader("web", "n1")) != first {
		t.Error("an unchanged service was built again")
	}
	if get(dnsReader("web", "n2")) == first || get(dnsReader("db", "n1")) == first || get(nil) == first {
		t.Error("other permissions received the same instances")
	}
	if registerWeb(t, m, 1, api.HealthCritical); get(dnsReader("web", "n1")) == first {
		t.Error("a changed service was not built again")
	}
}

func TestDNSServiceDecodesOnlyVisibleChanges(t *testing.T) {
	m := webCatalog(t)
	next := func(s dnsService, id *acl.Identity) dnsService {
		rows, _ := s.rows.At(m.Catalog(), kv.Selection{Kind: kv.QueryService, Service: "web"}, lists.Unlimited, lists.Rows)
		s, _, err := s.next(cpugate.Begin(t.Context()), lists.SightOf(id), rows)
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	before := next(dnsService{}, nil)
	registerWeb(t, m, 1, api.HealthCritical)
	var reused []bool
	for i, instance := range next(before, nil).instances.Values() {
		reused = append(reused, instance == before.instances.Values()[i])
	}
	if !slices.Equal(reused, []bool{true, false, true}) {
		t.Errorf("the instances that were reused: %v", reused)
	}
	some := next(dnsService{}, dnsReader("web", "n2"))
	if some.instances.Len() != 1 || some.instances.Get(before.rows.Values()[2].Key) == nil {
		t.Errorf("a token for one node sees %v", some.instances.Values())
	}
	if none := next(dnsService{}, dnsReader("db", "")); none.instances.Len() > 0 {
		t.Errorf("a token for another service sees %v", none.instances.Values())
	}
}

func TestDNSIndexesHideWhatTheTokenCannotRead(t *testing.T) {
	all := webCatalog(t).Catalog()
	for _, tc := range []struct {
		service, nodes  string
		found, services int
	}{{"web", "n1", 1, 1}, {"db", "n1", 1, 0}, {"db", "n2", 0, 0}} {
		c := localCatalog{view: acl.ReadableCatalog{All: all, ID: dnsReader(tc.service, tc.nodes)}}
		nodes, _ := c.NodesAt(t.Context(), netip.MustParseAddr("10.0.0.1"))
		services, _ := c.ServicesAt(t.Context(), netip.MustParseAddr("10.0.1.1"))
		below, _ := c.HasNodeBelow(t.Context(), "rack1")
		if len(nodes) != tc.found || below != (tc.found > 0) || len(services) != tc.services {
			t.Errorf("%+v: the nodes are %v, the services %v, and the domain exists: %v", tc, nodes, services, below)
		}
	}
}
