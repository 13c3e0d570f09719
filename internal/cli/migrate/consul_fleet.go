// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package migrate

import (
	"context"
	"errors"
	"net/http"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cli/consuldata"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
)

// A Fleet is a Consul cluster's servers (consul_fence.go), agents and sessions (consul_sessions.go).
type Fleet struct{ c *consul }

// FleetOf returns the Fleet of a cluster from Connect, if that is Consul.
func FleetOf(s Source) (Fleet, bool) {
	c, ok := s.(*consul)
	return Fleet{c}, ok
}

// ErrNotServer means that an address is not that of a Consul server.
var ErrNotServer = errors.New("an address of Consul is that of a client agent")

// CheckAddresses returns ErrNotServer if an address leads to a client agent. A move redirects the ports of those.
func (f Fleet) CheckAddresses(ctx context.Context) error {
	return inParallel(ctx, len(f.c.bases), func(ctx context.Context, i int) error {
		self, err := f.c.at(f.c.bases[i]).agentSelf(ctx)
		if err == nil && !self.Config.Server {
			return ErrNotServer
		}
		return nil
	})
}

// Agents returns the nodes that run an agent, with the health of their services. Only the route of Consul's console returns
// them with one request.
func (f Fleet) Agents(ctx context.Context) ([]migrateproto.Agent, error) {
	var nodes []struct {
		ID, Node string
		Services []struct{ ID, Service string }
		Checks   []struct{ CheckID, ServiceID, Status string }
	}
	if _, err := f.c.do(ctx, request{method: http.MethodGet, path: "/v1/internal/ui/nodes", query: "consistent"}, into(&nodes)); err != nil {
		return nil, err
	}
	var agents []migrateproto.Agent
	for _, node := range nodes {
		var services []api.NodeService
		for _, s := range node.Services {
			services = append(services, api.NodeService{ID: s.ID, Service: s.Service})
		}
		var checks []api.HealthCheck
		isAgent := false
		for _, c := range node.Checks {
			checks = append(checks, api.HealthCheck{CheckID: c.CheckID, ServiceID: c.ServiceID, Status: c.Status})
			isAgent = isAgent || c.CheckID == consuldata.SerfHealth
		}
		if isAgent {
			agents = append(agents, migrateproto.AgentOf(&api.Node{ID: node.ID, Node: node.Node}, services, checks))
		}
	}
	return agents, nil
}

// A member is an entry of a gossip pool.
type member struct {
	Name   string
	Tags   struct{ Role, DC string }
	Status int
}

// The statuses of a member.
const (
	memberAlive = 1
	memberLeft  = 3
)

func (f Fleet) members(ctx context.Context, query string) (all []member, err error) {
	_, err = f.c.do(ctx, request{method: http.MethodGet, path: "/v1/agent/members", query: query}, into(&all))
	return all, err
}

// Members is like Agents without their services. It works under the fence, because it reads a server's gossip.
func (f Fleet) Members(ctx context.Context) ([]migrateproto.Agent, error) {
	members, err := f.members(ctx, "")
	agents := make([]migrateproto.Agent, len(members))
	for i, m := range members {
		agents[i] = migrateproto.Agent{Node: m.Name, Alive: m.Status == memberAlive, Server: m.Tags.Role == "consul"}
	}
	return agents, err
}

// Partners describes the other datacenters and the peers that Consul exchanges data with, in order.
func (f Fleet) Partners(ctx context.Context) ([]string, error) {
	self, err := f.c.agentSelf(ctx)
	if err != nil {
		return nil, err
	}
	servers, err := f.members(ctx, "wan=1")
	if err != nil {
		return nil, err
	}
	datacenters := []string{self.Config.PrimaryDatacenter}
	for _, m := range servers {
		if m.Status != memberLeft {
			datacenters = append(datacenters, m.Tags.DC)
		}
	}
	var all []string
	for _, name := range datacenters {
		if name != "" && name != self.Config.Datacenter {
			all = append(all, "the datacenter "+name)
		}
	}
	var peerings []struct{ Name, State string }
	_, err = f.c.get(ctx, "/v1/peerings", &peerings)
	if _, responded := errors.AsType[*api.Error](err); err != nil && !responded { // without the feature, the response is an error
		return nil, err
	}
	for _, p := range peerings {
		if p.State != "TERMINATED" && p.State != "DELETING" {
			all = append(all, "the peer "+p.Name)
		}
	}
	slices.Sort(all)
	return slices.Compact(all), nil
}
