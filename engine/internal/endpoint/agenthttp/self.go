// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agenthttp

import (
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"runtime"
	"runtime/debug"
	"strconv"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/gossip"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/build"
)

func (e *Endpoints) Self(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	s := e.cfg.Backend.Stores()
	known, err := e.knownServers(r, p)
	if err != nil {
		return err
	}
	self := contract.Member{Node: s.Node, NodeID: s.NodeID, Version: s.Version, Alive: true}
	for _, m := range known {
		if m.Node == s.Node {
			self.Address = m.Address
		}
	}
	member := e.memberOf(&self)
	if e.node.Relays && self.Address == "" {
		member = e.loneMember(&s)
	}
	liveServers := 0
	if pool := e.node.Pool(); pool != nil {
		for _, m := range e.gossiped(pool, nil) {
			if m.Tags["role"] == "consul" && m.Status == memberAlive {
				liveServers++
			}
			if m.Name == s.Node {
				member = m
			}
		}
	}
	member.Tags = maps.Clone(member.Tags)
	member.Tags["segment"] = ""
	member.Tags["build"] = build.ConsulVersion + ":holdfast-" + s.Version // Consul's VERSION:REVISION
	meta := contract.NodeMeta()
	maps.Copy(meta, e.guard.NodeMeta())
	built := built()
	type config struct {
		Datacenter, PrimaryDatacenter, NodeName, NodeID, Revision string
		Server                                                    bool
		Version, HoldfastVersion, BuildDate                       string
	}
	stats := statsOf(&s)
	stats["serf_lan"] = gossipStats(e.members(known))
	if e.node.Relays {
		stats["consul"] = map[string]string{"server": "false", "known_servers": strconv.Itoa(liveServers)}
	} else {
		stats["consul"], stats["raft"] = serverStats(&s, p.Partition, known)
		stats["consul"]["known_datacenters"] = strconv.Itoa(1 + len(e.node.Datacenters()))
	}
	return request.WriteJSON(w, struct {
		Config      config
		DebugConfig debugConfig
		Member      agentMember
		Stats       map[string]map[string]string
		Meta        map[string]string
	}{
		Config:      config{e.node.Datacenter, e.node.Datacenter, s.Node, s.NodeID, built.SHA, !e.node.Relays, build.ConsulVersion, s.Version, built.BuildDate},
		DebugConfig: e.debugConfig(&s),
		Member:      member, Stats: stats, Meta: meta,
	}, p.Pretty)
}

// statsOf returns human-readable statistics of the process, formatted as strings.
func statsOf(s *api.NodeStores) map[string]map[string]string {
	return map[string]map[string]string{
		"build":   {"version": s.Version, "revision": built().SHA},
		"runtime": {"arch": runtime.GOARCH, "os": runtime.GOOS, "version": runtime.Version(), "goroutines": strconv.Itoa(runtime.NumGoroutine()), "cpu_count": strconv.Itoa(runtime.NumCPU())},
	}
}

// serverStats returns the groups that only a server has. One without a cluster is a follower with an empty log and no peers,
// whichever servers it has discovered, because scripts run consul join until it has peers.
func serverStats(s *api.NodeStores, partition string, servers []contract.Member) (consul, raft map[string]string) {
	part, peers := api.Partition{State: "Follower", LastContactMS: -1}, 0
	for i := range s.Stores {
		for _, p := range s.Stores[i].Partitions {
			if p.Name == partition {
				part, peers = p, max(len(servers)-1, 0)
			}
		}
	}
	number := func(n uint64) string { return strconv.FormatUint(n, 10) }
	consul = map[string]string{
		"server": "true", "bootstrap": "false", "leader": strconv.FormatBool(part.State == "Leader"), "leader_addr": part.LeaderAddr,
	}
	raft = map[string]string{
		"state": part.State, "term": number(part.Term), "commit_index": number(part.CommitIndex), "applied_index": number(part.AppliedIndex),
		"last_log_index": number(part.LastIndex), "num_peers": strconv.Itoa(peers), "last_contact": lastContact(part.LastContactMS),
	}
	return consul, raft
}

// gossipStats counts the members, as /v1/agent/members lists them.
func gossipStats(members []agentMember) map[string]string {
	count := map[gossip.Status]int{}
	for i := range members {
		count[gossip.Status(members[i].Status)]++
	}
	return map[string]string{"members": strconv.Itoa(len(members)), "failed": strconv.Itoa(count[gossip.Failed]), "left": strconv.Itoa(count[gossip.Left])}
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

func (e *Endpoints) Version(w http.ResponseWriter, _ *http.Request, p *request.Params) error {
	b := built()
	b.HumanVersion = e.cfg.Backend.Stores().Version
	return request.WriteJSON(w, b, p.Pretty)
}

func (e *Endpoints) Metrics(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	handler := e.cfg.Metrics
	switch p.Format {
	case "":
	case "prometheus":
		handler = e.cfg.Prometheus
	default:
		return request.BadRequest("unknown metrics format %q: omit ?format for JSON, or use prometheus", p.Format)
	}
	if handler == nil {
		return request.Error(http.StatusNotImplemented, "this node does not provide metrics in that format")
	}
	handler.ServeHTTP(w, r)
	return nil
}

// Addresses are where a node is reached, as host:port.
type Addresses struct {
	// Server is the advertised address of the server port, which also carries gossip.
	Server string
	// DNS is empty if the node serves no DNS. Domain is consul by default.
	DNS, Domain string
}

// debugConfig has the fields of Consul's runtime configuration that its clients read. A disabled port is -1.
type debugConfig struct {
	Datacenter, PrimaryDatacenter, NodeName, NodeID, Version string
	ServerMode, ACLsEnabled, ConnectEnabled, EnableDebug     bool
	AdvertiseAddrLAN, SerfAdvertiseAddrLAN, DNSDomain        string
	ServerPort, SerfPortLAN, DNSPort, GRPCPort, GRPCTLSPort  int
	DNSAddrs                                                 []string
}

func (e *Endpoints) debugConfig(s *api.NodeStores) debugConfig {
	a := e.cfg.Addresses
	host, port := contract.SplitAddress(a.Server)
	c := debugConfig{
		Datacenter: e.node.Datacenter, PrimaryDatacenter: e.node.Datacenter, NodeName: s.Node, NodeID: s.NodeID, Version: build.ConsulVersion, ServerMode: !e.node.Relays,
		AdvertiseAddrLAN: host, SerfAdvertiseAddrLAN: "tcp://" + a.Server, ServerPort: port, SerfPortLAN: port,
		DNSDomain: strings.TrimSuffix(cmp.Or(a.Domain, "consul"), ".") + ".", DNSPort: -1, DNSAddrs: []string{}, GRPCPort: -1, GRPCTLSPort: -1,
	}
	c.ACLsEnabled, _ = e.guard.Access.On()
	c.EnableDebug = e.guard.Restrictions.EnableDebug
	if a.DNS != "" {
		_, c.DNSPort = contract.SplitAddress(a.DNS)
		c.DNSAddrs = []string{"tcp://" + a.DNS, "udp://" + a.DNS}
	}
	return c
}

// Host describes a machine, with Consul's fields.
type Host struct {
	Memory struct {
		Total       uint64  `json:"total"`
		Available   uint64  `json:"available"`
		Used        uint64  `json:"used"`
		UsedPercent float64 `json:"usedPercent"`
		Free        uint64  `json:"free"`
	}
	CPU  []CPU
	Host struct {
		Hostname      string `json:"hostname"`
		Uptime        uint64 `json:"uptime"`   // seconds
		BootTime      uint64 `json:"bootTime"` // seconds since 1970
		OS            string `json:"os"`
		KernelVersion string `json:"kernelVersion"`
		KernelArch    string `json:"kernelArch"`
	}
	// Disk describes the disk of the node's first store.
	Disk struct {
		Path        string  `json:"path"`
		Total       uint64  `json:"total"`
		Free        uint64  `json:"free"`
		Used        uint64  `json:"used"`
		UsedPercent float64 `json:"usedPercent"`
	}
	CollectionTime int64 // nanoseconds since 1970
	Errors         []string
}

// CPU describes one CPU of a machine.
type CPU struct {
	CPU       uint    `json:"cpu"`
	VendorID  string  `json:"vendorId"`
	ModelName string  `json:"modelName"`
	Cores     uint    `json:"cores"`
	MHz       float64 `json:"mhz"`
}

func (e *Endpoints) Host(w http.ResponseWriter, _ *http.Request, p *request.Params) error {
	return request.WriteJSON(w, e.cfg.Backend.Host(), p.Pretty)
}
