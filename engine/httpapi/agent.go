// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package httpapi

import (
	"fmt"
	"maps"
	"net/http"
	"runtime"
	"runtime/debug"
	"strconv"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/build"
)

// agentMember is one node in the response of /v1/agent/members.
type agentMember struct {
	Name        string
	Addr        string
	Port        int
	Tags        map[string]string
	Status      int
	ProtocolMin int
	ProtocolMax int
	ProtocolCur int
	DelegateMin int
	DelegateMax int
	DelegateCur int
	// Source is a Holdfast extension. It is "gossip" or "raft", depending on where the member is known from.
	Source string
}

// Values of agentMember.Status.
const (
	memberAlive  = 1
	memberFailed = 4
)

func (h *handler) memberOf(m *Member) agentMember {
	host, port := contract.SplitAddress(m.Address)
	out := agentMember{
		Name: m.Node, Addr: host, Port: port, Status: memberAlive, Source: "raft",
		Tags: map[string]string{
			"role": "consul", "dc": h.datacenter, "id": m.NodeID, "build": m.Version, "port": strconv.Itoa(port), "raft_vsn": "3", "vsn": "2",
		},
		ProtocolMin: 1, ProtocolMax: 5, ProtocolCur: 2, DelegateMin: 2, DelegateMax: 5, DelegateCur: 4,
	}
	if !m.Alive {
		out.Status = memberFailed
	}
	return out
}

// agentMembers responds with this node's latest view of the members. It does not need a leader.
func (h *handler) agentMembers(w http.ResponseWriter, r *http.Request, p *params) error {
	known, err := h.knownServers(r, p)
	if err != nil {
		return err
	}
	all := make([]agentMember, 0, len(known))
	if pool := h.pool(); pool != nil {
		all = h.gossiped(pool, known)
	} else {
		for i := range known {
			all = append(all, h.memberOf(&known[i]))
		}
	}
	if p.wan {
		all = h.allServers(r.Context(), all)
	}
	id, err := h.identity(r.Context())
	if err != nil {
		return err
	}
	return writeFiltered(w, p, filterReadable(r.Context(), all, func(m *agentMember) bool { return id.May(acl.Node, m.Name, acl.Read) }))
}

// knownServers returns the servers that are known to this node.
func (h *handler) knownServers(r *http.Request, p *params) ([]Member, error) {
	if h.memberLister == nil && h.relay != nil {
		return nil, nil // a client node learns them from gossip
	}
	if h.memberLister == nil {
		return nil, &statusError{http.StatusNotImplemented, "this node does not know the servers of its cluster"}
	}
	all, _, err := h.memberLister.Members(r.Context(), p.partition, Stale)
	return all.Servers, err
}

func (h *handler) agentSelf(w http.ResponseWriter, r *http.Request, p *params) error {
	s := h.backend.Stores()
	known, err := h.knownServers(r, p)
	if err != nil {
		return err
	}
	self := Member{Node: s.Node, NodeID: s.NodeID, Version: s.Version, Alive: true}
	for _, m := range known {
		if m.Node == s.Node {
			self.Address = m.Address
		}
	}
	member := h.memberOf(&self)
	if pool := h.pool(); pool != nil {
		for _, m := range h.gossiped(pool, nil) {
			if m.Name == s.Node {
				member = m
			}
		}
	}
	member.Tags = maps.Clone(member.Tags)
	member.Tags["segment"] = ""
	member.Tags["build"] = build.ConsulVersion + ":holdfast-" + s.Version // Consul's VERSION:REVISION
	meta := contract.NodeMeta()
	if h.services != nil {
		maps.Copy(meta, h.services.NodeMeta())
	}
	built := built()
	type config struct {
		Datacenter, PrimaryDatacenter, NodeName, NodeID, Revision string
		Server                                                    bool
		Version, HoldfastVersion, BuildDate                       string
	}
	return writeJSON(w, struct {
		Config      config
		DebugConfig debugConfig
		Member      agentMember
		Stats       map[string]map[string]string
		Meta        map[string]string
	}{
		Config:      config{h.datacenter, h.datacenter, s.Node, s.NodeID, built.SHA, h.relay == nil, build.ConsulVersion, s.Version, built.BuildDate},
		DebugConfig: h.debugConfig(&s),
		Member:      member, Stats: statsOf(&s, p.partition, len(known)), Meta: meta,
	}, p.pretty)
}

// statsOf returns human-readable statistics, formatted as strings.
func statsOf(s *api.NodeStores, partition string, servers int) map[string]map[string]string {
	stats := map[string]map[string]string{
		"build":   {"version": s.Version, "revision": built().SHA},
		"runtime": {"arch": runtime.GOARCH, "os": runtime.GOOS, "version": runtime.Version(), "goroutines": strconv.Itoa(runtime.NumGoroutine()), "cpu_count": strconv.Itoa(runtime.NumCPU())},
	}
	for i := range s.Stores {
		for _, part := range s.Stores[i].Partitions {
			if part.Name != partition {
				continue
			}
			number := func(n uint64) string { return strconv.FormatUint(n, 10) }
			stats["consul"] = map[string]string{
				"server": "true", "bootstrap": "false", "known_datacenters": "1", "leader": strconv.FormatBool(part.State == "Leader"), "leader_addr": part.LeaderAddr,
			}
			stats["raft"] = map[string]string{
				"state": part.State, "term": number(part.Term), "commit_index": number(part.CommitIndex), "applied_index": number(part.AppliedIndex),
				"last_log_index": number(part.LastIndex), "num_peers": strconv.Itoa(max(servers-1, 0)), "last_contact": lastContact(part.LastContactMS),
			}
		}
	}
	return stats
}

func lastContact(ms int64) string {
	if ms < 0 {
		return "never"
	}
	return fmt.Sprint(time.Duration(ms) * time.Millisecond)
}

// buildInfo describes the build of the binary.
type buildInfo struct {
	SHA, BuildDate, HumanVersion string
	FIPS                         string
}

func built() buildInfo {
	b := buildInfo{BuildDate: time.Time{}.Format(time.RFC3339)}
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return b
	}
	for _, s := range info.Settings {
		switch s.Key {
		case "vcs.revision":
			b.SHA = s.Value
		case "vcs.time":
			b.BuildDate = s.Value
		}
	}
	return b
}

func (h *handler) agentVersion(w http.ResponseWriter, _ *http.Request, p *params) error {
	b := built()
	b.HumanVersion = h.backend.Stores().Version
	return writeJSON(w, b, p.pretty)
}

func (h *handler) agentMetrics(w http.ResponseWriter, r *http.Request, p *params) error {
	handler := h.metrics
	switch p.form {
	case "":
	case "prometheus":
		handler = h.prometheus
	default:
		return badRequest("unknown metrics format %q: omit ?format for JSON, or use prometheus", p.form)
	}
	if handler == nil {
		return &statusError{http.StatusNotImplemented, "this node does not provide metrics in that format"}
	}
	handler.ServeHTTP(w, r)
	return nil
}
