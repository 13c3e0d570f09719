// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package clientnode

import (
	"context"
	"net/http"
	"path/filepath"
	"slices"
	"sync/atomic"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/catalog"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/checks"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/frontend"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/relay"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// openServices starts what programs registered with this node.
func (c *Client) openServices() error {
	cluster := []string{"cluster:8500"} // the relay chooses the server
	anybody, err := api.New(api.Config{Addresses: cluster, HTTPClient: &http.Client{Transport: c.relay}})
	if err != nil {
		return err
	}
	c.front.StartDNS(remoteNames{anybody})
	servers, err := api.New(api.Config{Addresses: cluster, HTTPClient: &http.Client{Transport: ownRequests{c.relay}}})
	if err != nil {
		return err
	}
	dir := ""
	if c.cfg.Dir != "" {
		dir = filepath.Join(c.cfg.Dir, checks.DirName)
	}
	catalog := &remoteCatalog{node: c.cfg.Node, servers: servers}
	c.services, err = checks.Open(checks.Config{Node: c.cfg.Node, Dir: dir, Catalog: catalog, Generation: catalog.generation, Logger: c.log.Named("services")})
	return err
}

// ownRequests sends what the node asks for itself.
type ownRequests struct{ relay *relay.Relay }

// RoundTrip implements http.RoundTripper.
func (t ownRequests) RoundTrip(req *http.Request) (*http.Response, error) {
	return t.relay.RoundTrip(req.WithContext(relay.With(req.Context(), frontend.OwnHeader, "1")))
}

// remoteCatalog implements checks.Catalog for a node that has no catalog. One goroutine asks it.
type remoteCatalog struct {
	node    string
	servers *api.Client
	// has is what the servers had of this node when they were last asked, and what they were told since: so that they are told
	// nothing twice.
	has   atomic.Pointer[kv.StateMachine]
	index uint64 // of generation's last response; no other method uses it
}

// generation implements checks.Config.Generation with a blocking query.
func (c *remoteCatalog) generation(ctx context.Context) (uint64, error) {
	all, meta, err := c.servers.NodeChecks(ctx, c.node, api.Read{Consistency: api.Stale, Index: c.index})
	c.index = meta.Index
	check, _ := catalog.SerfHealth(all)
	return check.CreateIndex, err
}

// Register tells the servers what they do not have.
func (c *remoteCatalog) Register(ctx context.Context, r api.CatalogRegistration) error {
	cmd, err := kv.Register(&r)
	has := c.has.Load()
	if err != nil || has != nil && !has.Changes(&cmd) {
		return err
	}
	if err := c.servers.Register(ctx, r, ""); err != nil {
		return err
	}
	return note(has, cmd)
}

func (c *remoteCatalog) Deregister(ctx context.Context, d api.CatalogDeregistration) error {
	cmd, err := kv.Deregister(&d)
	if err != nil {
		return err
	}
	if err := c.servers.Deregister(ctx, d, ""); err != nil {
		return err
	}
	return note(c.has.Load(), cmd)
}

func note(m *kv.StateMachine, cmds ...kv.Command) error {
	if m == nil {
		return nil
	}
	_, err := m.Apply(kv.AppendBatch(nil, cmds...))
	return err
}

// Known asks the servers, and leaves out what their leader writes.
func (c *remoteCatalog) Known(ctx context.Context) (services, ids []string, err error) {
	all, _, err := c.servers.NodeChecks(ctx, c.node, api.Read{})
	if err != nil {
		return nil, nil, err
	}
	if !slices.ContainsFunc(all, func(h api.HealthCheck) bool { return h.CheckID == contract.SerfHealth }) {
		return nil, nil, catalog.ErrNodeUnregistered
	}
	has, _, err := c.servers.NodeServices(ctx, c.node, api.Read{})
	if err != nil {
		return nil, nil, err
	}
	m := kv.New()
	add := func(r api.CatalogRegistration) {
		r.Node, r.SkipNodeUpdate = c.node, true
		if cmd, err := kv.Register(&r); err == nil { // else it is told again
			_ = note(m, cmd)
		}
	}
	for i := range has {
		add(api.CatalogRegistration{Service: &has[i]})
		services = append(services, has[i].ID)
	}
	for i := range all {
		add(api.CatalogRegistration{Check: &all[i]})
		if all[i].CheckID != contract.SerfHealth {
			ids = append(ids, all[i].CheckID)
		}
	}
	c.has.Store(m)
	return services, ids, nil
}
