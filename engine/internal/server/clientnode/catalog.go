// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package clientnode

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/jsonclient"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/operatorhttp"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/features/catalog"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/admission"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/server/dnsserver"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/server/dnssource"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/localstate"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/servicedef"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

// openServices starts DNS, and the health checks of the services that are registered with this node. No check takes a
// descriptor until started is closed.
func (c *Client) openServices(started <-chan struct{}) error {
	cluster := []string{"cluster:8500"} // the relay chooses the server
	c.front.StartDNS(dnssource.Views(c.front.DNSNode(), c.views, dnsserver.Remote{Transport: dnsRequests{c.access}}))
	own := &ownRequests{relay: c.relay}
	servers, err := api.New(api.Config{Addresses: cluster, HTTPClient: &http.Client{Transport: own}})
	if err != nil {
		return err
	}
	dir := ""
	if c.cfg.Dir != "" {
		dir = filepath.Join(c.cfg.Dir, localstate.DirName)
	}
	catalog := &remoteCatalog{client: c, servers: servers}
	c.services, err = localstate.Open(localstate.Config{
		Node: c.cfg.Node, Dir: dir, Definitions: c.cfg.Definitions, Scripts: c.cfg.Scripts, NodeTLS: c.cfg.NodeTLS, Logger: c.log.Named("services"),
		Tokens: c.cfg.Restrictions.ACL, ACLs: serviceACLs{own, c.access}, Ledger: c.front.Budget(), Started: started,
		Catalog: catalog, Generation: catalog.generation, Lookup: catalog.lookup, HasLeader: c.servers.Ready, ResolveCurrent: c.access.resolveCurrent,
		RefusesLinkLocal: (&targetPolicy{servers: c.relay}).refusesLinkLocal, Hurry: c.relay.Hurry, Passive: c.move != nil && c.move.Mirrors(),
	})
	if err != nil {
		return err
	}
	c.front.MeasureChecks(c.services, nil)
	return nil
}

// SetDefinitions replaces the configured services, checks and node metadata. Checks keep their status. Invalid
// definitions change nothing.
func (c *Client) SetDefinitions(ctx context.Context, d servicedef.Definitions) error {
	return c.services.SetDefinitions(ctx, d)
}

// remoteCatalog implements localstate.Catalog through the servers.
type remoteCatalog struct {
	client  *Client
	servers *api.Client
	index   uint64 // of generation's last response; no other method uses it
}

// generation implements localstate.Config.Generation with a blocking query.
func (c *remoteCatalog) generation(ctx context.Context) (uint64, error) {
	all, meta, err := c.servers.NodeChecks(ctx, c.client.cfg.Node, api.Read{Consistency: api.Stale, Index: c.index})
	c.index = meta.Index
	check, _ := catalog.SerfHealth(all)
	return check.CreateIndex, err
}

// Register implements localstate.Catalog.
func (c *remoteCatalog) Register(ctx context.Context, r api.CatalogRegistration, token string) error {
	return classify(paced(ctx, func() error { return c.servers.Register(withToken(ctx, token), r, "") }))
}

// Deregister implements localstate.Catalog.
func (c *remoteCatalog) Deregister(ctx context.Context, d api.CatalogDeregistration, token string) error {
	if _, err := kv.Deregister(&d); errors.Is(err, kv.ErrInvalid) {
		return nil // the catalog cannot have such an entry
	}
	return classify(paced(ctx, func() error { return c.servers.Deregister(withToken(ctx, token), d, "") }))
}

// rateLimitPause is the Retry-After of the servers' rate limits.
const rateLimitPause = time.Second

// paced repeats a request that a rate limit refuses. Starting the round again instead would use up the node's share
// with its first requests every time.
func paced(ctx context.Context, send func() error) error {
	for {
		err := send()
		if e, ok := errors.AsType[*api.Error](err); !ok || e.Status != http.StatusTooManyRequests {
			return err
		}
		if !retry.Sleep(ctx, rateLimitPause) {
			return err
		}
	}
}

func classify(err error) error {
	e, ok := errors.AsType[*api.Error](err)
	if !ok {
		return err
	}
	switch e.Status {
	case http.StatusInsufficientStorage:
		return &localstate.Rejection{Err: admission.ParseQuotaError(e.Body)}
	case http.StatusForbidden:
		return &localstate.Rejection{Err: denial(e.Body)}
	case http.StatusBadRequest, http.StatusConflict, http.StatusRequestEntityTooLarge:
		return &localstate.Rejection{Err: errors.New(e.Body)}
	}
	return err
}

// Own implements localstate.Catalog.
func (c *remoteCatalog) Own(ctx context.Context) (localstate.Listing, error) {
	if taken := c.client.taken.Load(); taken != nil {
		return localstate.Listing{}, &localstate.Rejection{Err: taken}
	}
	if c.client.Gossip() == nil { // until claimName has succeeded, the entry may be another node's
		return localstate.Listing{}, catalog.ErrNodeUnregistered
	}
	l, err := c.list(ctx, c.client.cfg.Node, api.Read{})
	if err == nil {
		l, err = catalog.OwnEntries(l)
	}
	if err == nil {
		err = c.client.ownsEntry(&l.Node)
	}
	return l, err
}

// lookup implements localstate.Config.Lookup.
func (c *remoteCatalog) lookup(ctx context.Context, node string) (localstate.Listing, error) {
	return c.list(ctx, node, api.Read{Consistency: api.Stale})
}

func (c *remoteCatalog) list(ctx context.Context, node string, o api.Read) (l localstate.Listing, err error) {
	err = paced(ctx, func() (err error) {
		l.Checks, _, err = c.servers.NodeChecks(ctx, node, o)
		return err
	})
	if err != nil {
		return l, err
	}
	err = paced(ctx, func() (err error) {
		l.Node, l.Services, _, err = c.servers.NodeWithServices(ctx, node, o)
		return err
	})
	return l, err
}

// targetPolicy learns from the servers where health checks may connect.
type targetPolicy struct {
	servers http.RoundTripper
	last    atomic.Pointer[bool] // nil until a server has responded
}

// refusesLinkLocal implements localstate.Config.RefusesLinkLocal. While no server is ready, the last response applies.
func (p *targetPolicy) refusesLinkLocal(ctx context.Context) (bool, error) {
	err := p.update(ctx)
	if last := p.last.Load(); last != nil {
		return *last, nil
	}
	return false, err
}

func (p *targetPolicy) update(ctx context.Context) error {
	resp, err := jsonclient.Client{Transport: p.servers, MaxBytes: maxResponse}.Get(ctx, "http://cluster/_status/ready")
	if err != nil {
		return err
	}
	// A server without this route, or without the header, is older than the setting.
	if err := resp.Decode(nil); err != nil && resp.Status != http.StatusNotFound {
		return fmt.Errorf("no server is ready: %w", err)
	}
	p.last.Store(new(resp.Header.Get(operatorhttp.RefuseLinkLocalHeader) != ""))
	return nil
}
