// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package operator

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command/printable"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

// surveyTimeout limits a request for which a server asks all others. It may first wait for an earlier survey.
const surveyTimeout = 3 * nodeTimeout

// An observation is the state of a cluster.
type observation struct {
	nodes []nodeStatus
	// verdict is for display. A server's has passed through JSON, which drops what Finding.BlocksStop needs.
	verdict health.Verdict
	cluster string // ID; nodes of other clusters are listed only if they were named
	// first is the node at the first address that responds. It determines the cluster.
	first nodeStatus
	// observer is the server that has judged, and forwarder the node at address through which it was asked. All are empty
	// if no server did.
	observer, forwarder, address string
	// servers is the raft configuration of the default partition, as the server listedBy has it.
	servers  []surveyedServer
	listedBy string
	// unlisted is set if neither a survey nor the raft configuration could be read.
	unlisted error
	// notes are about this machine's connections, and not about the cluster.
	notes []string
}

func (o *observation) printNotes(w io.Writer) {
	for _, note := range o.notes {
		fmt.Fprintln(w, "Note: "+printable.Text(note))
	}
}

// A survey is the response of /_status/cluster.
type survey struct {
	Observer string
	Health   health.Verdict
	Leaders  map[string]string
	Servers  []surveyedServer

	node    string // that was asked
	address string // of that node
	cluster string // ID
}

// A surveyedServer has a Report unless it has an Error.
type surveyedServer struct {
	Name, Address, Error string
	Reason               string // the kind of Error
	Voter                bool
	Report               *api.NodeStores
}

// observeCluster returns the state of the cluster of the first address that responds. It takes the other servers' reports from
// that server, because a firewall or TLS often keeps this machine from their HTTP API. If no address responds, the observation
// has only the cause for each.
func observeCluster(ctx context.Context, addresses []string, cfg api.Config) (observation, error) {
	named := queryReports(ctx, addresses, cfg)
	if err := notReached(named); err != nil {
		return observation{nodes: sortNodes(named)}, err
	}
	first := reference(addresses, named)
	s, err := bestSurvey(ctx, named, first.cluster, cfg)
	if err != nil {
		o := observeUnsurveyed(ctx, first, named, cfg)
		o.notes = []string{"no server has judged the cluster, so this shows only what this machine reaches: " + err.Error()}
		if o.unlisted != nil {
			o.notes = append(o.notes, o.unlisted.Error())
		}
		return o, nil //nolint:nilerr // the note reports it
	}
	o := s.observation(named)
	o.first = *first
	return o, nil
}

// observeUnsurveyed stands in for a survey that no server has provided, with the raft configuration of the first node.
func observeUnsurveyed(ctx context.Context, first *nodeStatus, named []nodeStatus, cfg api.Config) observation {
	listing, cancel := context.WithTimeout(ctx, nodeTimeout)
	defer cancel()
	conf, err := callNode(first.Address, cfg, func(c *api.Client) (api.RaftConfiguration, error) { return c.RaftConfiguration(listing, "") })
	s := &survey{address: first.Address, cluster: first.cluster}
	for _, server := range conf.Servers {
		s.Servers = append(s.Servers, surveyedServer{Name: server.Node, Address: server.Address, Voter: server.Voter})
	}
	o := observation{nodes: s.observation(named).nodes, cluster: s.cluster, first: *first, servers: s.Servers, listedBy: first.Name}
	if err != nil {
		o.unlisted = fmt.Errorf("the servers are unknown, because %s does not list them: %w", first.Address, err)
	}
	missing, answers := o.askDirectly(ctx, cfg, lacksReport)
	for i, own := range answers {
		n := missing[i]
		switch {
		case own.Name == n.Name && own.cluster == n.cluster:
			*n = own
		case n.Address == "" || own.err == nil:
			n.Error = "the address of its HTTP API is unknown; specify it with -http-addr"
		default:
			n.Error, n.err = own.Error, own.err
		}
	}
	o.verdict = verdictOf(first.cluster, o.nodes, o.servers).Unconfirmed()
	return o
}

func lacksReport(n *nodeStatus) bool { return n.NodeStores == nil && n.Error == "" }

// queryReports asks each address for its own report. The result has the order of the addresses.
func queryReports(ctx context.Context, addresses []string, cfg api.Config) []nodeStatus {
	ctx, cancel := context.WithTimeout(ctx, nodeTimeout)
	defer cancel()
	nodes := make([]nodeStatus, len(addresses))
	var wg sync.WaitGroup
	for i, address := range addresses {
		wg.Go(func() {
			report, err := callNode(address, cfg, func(c *api.Client) (api.NodeStores, error) { return c.Stores(ctx) })
			if err != nil {
				nodes[i] = nodeStatus{Address: address, Error: err.Error(), err: err}
				return
			}
			nodes[i] = nodeStatus{Name: report.Node, Address: address, cluster: report.ClusterID, NodeStores: &report}
		})
	}
	wg.Wait()
	return nodes
}

// bestSurvey returns the survey of the first named node that has one. A server that is cut off sees no leader, so in that case
// a server that it misses is asked too.
func bestSurvey(ctx context.Context, named []nodeStatus, cluster string, cfg api.Config) (*survey, error) {
	var failures []error
	for _, n := range named {
		if n.NodeStores == nil || n.cluster != cluster {
			continue
		}
		s, err := querySurvey(ctx, n, cfg)
		switch {
		case err != nil:
			failures = append(failures, err)
		case s.Health.Status == health.Unavailable:
			return s.secondOpinion(ctx, named, cfg), nil
		default:
			return s, nil
		}
	}
	return nil, errors.Join(failures...)
}

// secondOpinion returns the survey of a server that s misses, if that one sees a leader. Otherwise it returns s.
func (s *survey) secondOpinion(ctx context.Context, named []nodeStatus, cfg api.Config) *survey {
	var addresses []string
	for _, server := range s.Servers {
		if address := s.httpAddress(server, named); server.Error != "" && address != "" {
			addresses = append(addresses, address)
		}
	}
	for _, n := range queryReports(ctx, addresses, cfg) {
		if n.NodeStores == nil || n.cluster != s.cluster {
			continue
		}
		if other, err := querySurvey(ctx, n, cfg); err == nil && other.Health.Status != health.Unavailable {
			return other
		}
	}
	return s
}

func querySurvey(ctx context.Context, n nodeStatus, cfg api.Config) (*survey, error) {
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	document, err := callNode(n.Address, cfg, func(c *api.Client) (json.RawMessage, error) { return c.ClusterStatus(ctx) })
	if err != nil {
		return nil, err
	}
	s := &survey{node: n.Name, address: n.Address, cluster: n.cluster}
	if err := json.Unmarshal(document, s); err != nil {
		return nil, fmt.Errorf("cannot parse the status from %s: %w", n.Address, err)
	}
	if s.Health.Status == "" {
		return nil, fmt.Errorf("the status from %s has no health", n.Address)
	}
	s.Health.Leaders = s.Leaders
	return s, nil
}

// httpAddress returns the address of a server's HTTP API. Unless the server was named, it assumes the port of the node that was
// asked, and returns the empty string if another node is known to have that address.
func (s *survey) httpAddress(server surveyedServer, named []nodeStatus) string {
	if i := slices.IndexFunc(named, func(n nodeStatus) bool { return n.Name == server.Name && n.cluster == s.cluster }); i >= 0 {
		return named[i].Address
	}
	host, _, err := net.SplitHostPort(server.Address)
	if err != nil {
		return ""
	}
	address := withHost(s.address, host)
	if slices.ContainsFunc(named, func(n nodeStatus) bool { return n.NodeStores != nil && sameAddress(n.Address, address) }) {
		return ""
	}
	return address
}

// observation combines the survey with the responses of the named nodes.
func (s *survey) observation(named []nodeStatus) observation {
	o := observation{verdict: s.Health, cluster: s.cluster, observer: s.Observer, forwarder: s.node, address: s.address, servers: s.Servers, listedBy: s.Observer}
	for _, server := range s.Servers {
		n := nodeStatus{Name: server.Name, Address: s.httpAddress(server, named), Error: server.Error, NodeStores: server.Report, cluster: s.cluster}
		if !slices.ContainsFunc(named, func(own nodeStatus) bool { return own.Name == n.Name && own.cluster == s.cluster }) {
			o.nodes = append(o.nodes, n)
		}
	}
	servers := slices.Clone(o.nodes)
	for _, n := range sortNodes(slices.Clone(named)) {
		i := slices.IndexFunc(servers, func(server nodeStatus) bool { return sameAddress(server.Address, n.Address) })
		switch {
		case n.NodeStores != nil:
			o.nodes = append(o.nodes, n)
			if len(n.Stores) == 0 && n.cluster == s.cluster && !s.lists(n.Name) {
				o.verdict = o.verdict.WithClient(n.NodeStores, time.Now())
			}
		case i < 0:
			o.nodes = append(o.nodes, n)
			o.notes = append(o.notes, fmt.Sprintf("%s does not respond: %s", n.Address, n.Error))
		case servers[i].Error == "":
			o.notes = append(o.notes, fmt.Sprintf("server %s responds to %s, but not to this machine: %s", servers[i].Name, s.Observer, n.Error))
		}
	}
	o.nodes = sortNodes(o.nodes)
	return o
}

func (s *survey) lists(name string) bool {
	return slices.ContainsFunc(s.Servers, func(server surveyedServer) bool { return server.Name == name })
}

// addConfigurations asks the servers for their configurations, which a survey omits. A node shows its own only over plain HTTP,
// so nothing is asked unless a named node has done so.
func (o *observation) addConfigurations(ctx context.Context, cfg api.Config) {
	if !slices.ContainsFunc(o.nodes, func(n nodeStatus) bool { return n.NodeStores != nil && n.Config != nil }) {
		return
	}
	missing, answers := o.askDirectly(ctx, cfg, func(n *nodeStatus) bool { return n.NodeStores != nil && n.Config == nil })
	for i, n := range missing {
		if own := answers[i]; own.Name == n.Name && own.cluster == n.cluster {
			n.Config = own.Config
		}
	}
}

// askDirectly returns the nodes that match, and the response from the address of each, which may be another node's.
func (o *observation) askDirectly(ctx context.Context, cfg api.Config, matches func(*nodeStatus) bool) (asked []*nodeStatus, answers []nodeStatus) {
	var addresses []string
	for i := range o.nodes {
		if n := &o.nodes[i]; matches(n) {
			asked = append(asked, n)
			addresses = append(addresses, n.Address)
		}
	}
	return asked, queryReports(ctx, addresses, cfg)
}
