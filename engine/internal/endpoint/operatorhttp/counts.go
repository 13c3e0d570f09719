// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package operatorhttp

import (
	"encoding/json"
	"net/http"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/cpugate"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/lists"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// Usage counts the nodes and services of this datacenter. It does not block.
func (e *Endpoints) Usage(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	c, meta, err := e.guard.Catalog(r.Context(), p.Partition, p.Consistency())
	if err != nil {
		return err
	}
	n, err := countCatalog(cpugate.Begin(r.Context()), c.All)
	if err != nil {
		return err
	}
	index := max(c.Index(kv.Query{Kind: kv.QueryNodes}), c.Index(kv.Query{Kind: kv.QueryServices}))
	request.WriteMeta(w.Header(), index, meta, p.Consistency())
	return request.WriteJSON(w, struct {
		Usage            map[string]catalogCounts
		Index            uint64
		LastContact      time.Duration
		KnownLeader      bool
		ConsistencyLevel string
	}{map[string]catalogCounts{e.node.Datacenter: n}, index, meta.LastContact, meta.KnownLeader, request.ConsistencyNames[p.Consistency()][0]}, p.Pretty)
}

type catalogCounts struct {
	Nodes, Services, ServiceInstances, BillableServiceInstances int
	ConnectServiceInstances                                     map[string]int
}

func countCatalog(work *cpugate.Work, c kv.Catalog) (catalogCounts, error) {
	defer work.Done()
	n := catalogCounts{ConnectServiceInstances: map[string]int{
		"api-gateway": 0, "connect-native": 0, "connect-proxy": 0, "ingress-gateway": 0, "mesh-gateway": 0, "terminating-gateway": 0,
	}}
	for range c.NodeRows() {
		if err := work.Spend(lists.RowCost); err != nil {
			return n, err
		}
		n.Nodes++
	}
	names := map[string]bool{}
	for _, row := range c.ServiceRows() {
		if err := work.Spend(len(row.JSON())); err != nil {
			return n, err
		}
		s := row.Service()
		names[s.Service] = true
		n.ServiceInstances++
		var connect struct{ Native bool }
		if json.Unmarshal(s.Connect, &connect) == nil && connect.Native {
			n.ConnectServiceInstances["connect-native"]++
		}
		if s.Kind != "" && s.Kind != "typical" {
			n.ConnectServiceInstances[s.Kind]++
		} else if s.Service != contract.ServersName {
			n.BillableServiceInstances++
		}
	}
	n.Services = len(names)
	return n, nil
}
