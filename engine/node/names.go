// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"context"
	"errors"
	"net"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/distance"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/names"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/prepared"
)

// startNames answers DNS, where the node is to. A port that somebody else has is no reason to serve nothing: nil then.
func startNames(cfg *Config, from names.Source) *names.Server {
	if cfg.DNSAddress == "" {
		return nil
	}
	log := cfg.Logger.Named("dns")
	s, err := names.Start(names.Config{Address: cfg.DNSAddress, Domain: cfg.Domain, Datacenter: cfg.Datacenter, Source: from, Logger: log})
	if err != nil {
		log.Error("this node answers no DNS", "error", err)
		return nil
	}
	return s
}

// nodeNames is the catalog in this node's memory.
type nodeNames struct {
	n      *Node
	others *prepared.Others // datacenters
}

func (n *Node) namesHere() nodeNames {
	return nodeNames{n, prepared.NewOthers(elsewhere(n.cfg.Datacenters, n.cfg.RetryWindow, n.log))}
}

// seen is what somebody without a token may see: DNS has none.
func (s nodeNames) seen(ctx context.Context) (acl.View, error) {
	if err := s.n.Readable(ctx); err != nil {
		return acl.View{}, err
	}
	v := acl.View{All: s.n.partitions[0].State().Catalog()}
	on, _ := s.n.access.On()
	if !on {
		return v, nil
	}
	var err error
	v.ID, err = s.n.access.Who(ctx, "")
	return v, err
}

// Node implements names.Source.
func (s nodeNames) Node(ctx context.Context, name string) (api.Node, bool, error) {
	v, err := s.seen(ctx)
	if err != nil {
		return api.Node{}, false, err
	}
	node, ok := v.Node(name)
	return node, ok, nil
}

// Service implements names.Source.
func (s nodeNames) Service(ctx context.Context, name string) ([]api.ServiceEntry, error) {
	v, err := s.seen(ctx)
	if err != nil {
		return nil, err
	}
	return v.Service(name), nil
}

// Query implements names.Source.
func (s nodeNames) Query(ctx context.Context, name string) (api.QueryResult, bool, error) {
	v, err := s.seen(ctx)
	if err != nil {
		return api.QueryResult{}, false, err
	}
	run := prepared.Runner{Holder: s.n.access.Holder, Datacenter: s.n.cfg.datacenter(), Others: s.others, Where: func() distance.Map {
		if pool := s.n.Gossip(); pool != nil {
			return pool.Coordinates()
		}
		return nil
	}}
	host, _, _ := net.SplitHostPort(s.n.cfg.AdvertiseAddress) // validate has seen it; whoever asks is on this machine
	found, err := run.Run(ctx, v, &prepared.Ask{Name: name, Agent: s.n.cfg.Node, Address: host, Query: "stale"})
	if errors.Is(err, prepared.ErrNotFound) {
		return api.QueryResult{}, false, nil
	}
	if err != nil {
		return api.QueryResult{}, false, err
	}
	return *found, true, nil
}

// clientNames asks the servers.
type clientNames struct{ servers *api.Client }

// Node implements names.Source.
func (s clientNames) Node(ctx context.Context, name string) (api.Node, bool, error) {
	all, _, err := s.servers.Nodes(ctx, api.Read{Consistency: api.Stale})
	for _, n := range all {
		if strings.EqualFold(n.Node, name) {
			return n, true, err
		}
	}
	return api.Node{}, false, err
}

// Service implements names.Source.
func (s clientNames) Service(ctx context.Context, name string) ([]api.ServiceEntry, error) {
	all, _, err := s.servers.Service(ctx, name, false, api.Read{Consistency: api.Stale})
	return all, err
}

// Query implements names.Source.
func (s clientNames) Query(ctx context.Context, name string) (api.QueryResult, bool, error) {
	found, err := s.servers.ExecuteQuery(ctx, name, api.ExecuteOptions{Read: api.Read{Consistency: api.Stale}})
	if errors.Is(err, api.ErrNoQuery) {
		return found, false, nil
	}
	return found, err == nil, err
}
