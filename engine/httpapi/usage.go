// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package httpapi

import (
	"encoding/json"
	"net/http"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// usage counts the nodes and services of this datacenter. It does not block.
func (h *handler) usage(w http.ResponseWriter, r *http.Request, p *params) error {
	c, meta, err := h.data.Catalog(r.Context(), p.partition, p.consistency())
	if err != nil {
		return err
	}
	type counts struct {
		Nodes, Services, ServiceInstances, BillableServiceInstances int
		ConnectServiceInstances                                     map[string]int
	}
	n := counts{Nodes: len(c.All.Nodes()), ConnectServiceInstances: map[string]int{
		"api-gateway": 0, "connect-native": 0, "connect-proxy": 0, "ingress-gateway": 0, "mesh-gateway": 0, "terminating-gateway": 0,
	}}
	names := map[string]bool{}
	c.All.Services(func(_ string, s *api.NodeService) {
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
	})
	n.Services = len(names)
	writeMeta(w.Header(), max(c.Index(kv.Query{Kind: kv.QueryNodes}), c.Index(kv.Query{Kind: kv.QueryServices})), meta, p.consistency())
	return writeJSON(w, struct{ Usage map[string]counts }{map[string]counts{h.datacenter: n}}, p.pretty)
}
