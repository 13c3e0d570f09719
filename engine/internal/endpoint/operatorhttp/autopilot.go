// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package operatorhttp

import (
	"net/http"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/build"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

// tolerance returns the number of healthy voters that can fail without losing quorum.
func tolerance(all []contract.Member) int {
	voters, healthy := 0, 0
	for _, m := range all {
		if m.Voter {
			voters++
			if m.Healthy {
				healthy++
			}
		}
	}
	return health.FailureTolerance(voters, healthy)
}

func allHealthy(all []contract.Member) bool {
	return len(all) > 0 && !slices.ContainsFunc(all, func(m contract.Member) bool { return !m.Healthy })
}

func serfStatus(m *contract.Member) string {
	if m.Alive {
		return "alive"
	}
	return "failed"
}

// AutopilotHealth responds with 429 while any server is unhealthy, for clients that check only the status code.
func (e *Endpoints) AutopilotHealth(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	all, err := e.reader.Members(w, r, p)
	if err != nil {
		return err
	}
	type server struct {
		ID, Name, Address, SerfStatus, Version string
		HoldfastVersion                        string
		Leader                                 bool
		LastContact                            string
		LastTerm, LastIndex                    uint64
		Healthy, Voter                         bool
		StableSince                            time.Time
	}
	answer := struct {
		Healthy          bool
		FailureTolerance int
		Servers          []server
	}{allHealthy(all.Servers), tolerance(all.Servers), []server{}}
	for i := range all.Servers {
		m := &all.Servers[i]
		answer.Servers = append(answer.Servers, server{
			ID: e.shownID(r, all.Servers, m.ID), Name: m.Node, Address: m.Address, SerfStatus: serfStatus(m), Version: build.ConsulVersion, HoldfastVersion: m.Version, Leader: m.ID == all.Leader,
			LastContact: m.Silent.String(), LastTerm: m.LastTerm, LastIndex: m.LastIndex, Healthy: m.Healthy, Voter: m.Voter, StableSince: m.Since.UTC(),
		})
	}
	if !answer.Healthy {
		w.Header()["Content-Type"] = request.JSONType
		w.WriteHeader(http.StatusTooManyRequests)
	}
	return request.WriteJSON(w, answer, p.Pretty)
}

func (e *Endpoints) AutopilotState(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	all, err := e.reader.Members(w, r, p)
	if err != nil {
		return err
	}
	type server struct {
		ID, Name, Address, NodeStatus, Version string
		LastContact                            string
		LastTerm, LastIndex                    uint64
		Healthy                                bool
		StableSince                            time.Time
		ReadReplica                            bool
		Status                                 string
		Meta                                   map[string]string
		NodeType                               string
	}
	answer := struct {
		Healthy                                      bool
		FailureTolerance, OptimisticFailureTolerance int
		Servers                                      map[string]server
		Leader                                       string
		Voters                                       []string
	}{allHealthy(all.Servers), tolerance(all.Servers), tolerance(all.Servers), map[string]server{}, e.shownID(r, all.Servers, all.Leader), []string{}}
	for i := range all.Servers {
		m := &all.Servers[i]
		id, status := e.shownID(r, all.Servers, m.ID), "non-voter"
		if m.Voter {
			status = "voter"
			answer.Voters = append(answer.Voters, id)
		}
		if m.ID == all.Leader {
			status = "leader"
		}
		answer.Servers[id] = server{
			ID: id, Name: m.Node, Address: m.Address, NodeStatus: serfStatus(m), Version: m.Version, LastContact: m.Silent.String(),
			LastTerm: m.LastTerm, LastIndex: m.LastIndex, Healthy: m.Healthy, StableSince: m.Since.UTC(), Status: status, Meta: contract.NodeMeta(), NodeType: "voter",
		}
	}
	return request.WriteJSON(w, answer, p.Pretty)
}
