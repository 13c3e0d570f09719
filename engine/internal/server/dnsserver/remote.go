// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package dnsserver

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/jsonclient"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/cpugate"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/dnshost"
)

// maxResponse bounds the JSON that is read for one query.
const maxResponse = 64 << 20

var errNotFound = errors.New("404 Not Found")

// Remote is a Source that uses the HTTP API of a cluster.
type Remote struct {
	// Transport chooses the server.
	Transport http.RoundTripper
	// Token is sent with each request, unless it is empty.
	Token string
}

// Catalog implements Source.
func (r Remote) Catalog(ctx context.Context, datacenter string, f Freshness) (Catalog, error) {
	c := remoteCatalog{Remote: r, freshness: f, serviceless: new(netip.Addr)}
	if datacenter == "" {
		return c, nil
	}
	var all []string
	if err := c.get(ctx, "/v1/catalog/datacenters", url.Values{}, &all); err != nil {
		return nil, err
	}
	if !slices.ContainsFunc(all, func(name string) bool { return strings.EqualFold(name, datacenter) }) {
		return nil, ErrNoDatacenter
	}
	c.datacenter = datacenter
	return c, nil
}

type remoteCatalog struct {
	Remote

	datacenter string
	freshness  Freshness
	// takesTurns makes a large response wait at the gate before it is decoded.
	takesTurns bool
	// client, if it is valid, is the address on whose behalf a request is sent.
	client netip.Addr
	// serviceless, unless it is nil, records the address at which NodesAt has learned that no service is.
	serviceless *netip.Addr
}

// Node implements Catalog.
func (c remoteCatalog) Node(ctx context.Context, name string) (api.Node, bool, error) {
	var found struct{ Node *api.Node }
	if err := c.get(ctx, "/v1/catalog/node/"+name, url.Values{}, &found); err != nil || found.Node == nil {
		return api.Node{}, false, err
	}
	return *found.Node, true, nil
}

// NodesAt implements Catalog.
func (c remoteCatalog) NodesAt(ctx context.Context, address netip.Addr) (all []api.Node, err error) {
	header, err := c.read(ctx, "/v1/catalog/nodes", url.Values{"dns-address": {address.String()}}, &all)
	if c.serviceless != nil && header.Get(dnshost.NoServicesHeader) != "" {
		*c.serviceless = address
	}
	return all, err
}

// HasNodeBelow implements Catalog.
func (c remoteCatalog) HasNodeBelow(ctx context.Context, domain string) (bool, error) {
	var all []struct{ Node string }
	err := c.get(ctx, "/v1/catalog/nodes", url.Values{"dns-domain": {domain}}, &all)
	return len(all) > 0, err
}

// Service implements Catalog.
func (c remoteCatalog) Service(ctx context.Context, name string) (*Service, error) {
	var all []api.ServiceEntry
	if err := c.get(ctx, "/v1/health/service/"+name, url.Values{}, &all); err != nil {
		return nil, err
	}
	return NewService(all), nil
}

// ServicesAt implements Catalog.
func (c remoteCatalog) ServicesAt(ctx context.Context, address netip.Addr) ([]string, error) {
	if c.serviceless != nil && *c.serviceless == address {
		return nil, nil
	}
	var tags map[string][]string
	err := c.get(ctx, "/v1/catalog/services", url.Values{"dns-address": {address.String()}}, &tags)
	return slices.Collect(maps.Keys(tags)), err
}

// Query implements Catalog.
func (c remoteCatalog) Query(ctx context.Context, e Execution) (result api.QueryResult, ok bool, err error) {
	c.client = e.Client
	err = c.get(ctx, "/v1/query/"+e.Name+"/execute", e.Need.Query(), &result)
	if errors.Is(err, errNotFound) {
		return result, false, nil
	}
	return result, err == nil, err
}

// get decodes the response to a read. It repeats a read that was too stale at the leader.
func (c remoteCatalog) get(ctx context.Context, path string, query url.Values, into any) error {
	_, err := c.read(ctx, path, query, into)
	return err
}

// read is get, and also returns the headers of the response.
func (c remoteCatalog) read(ctx context.Context, path string, query url.Values, into any) (http.Header, error) {
	query.Del("stale")
	if !c.freshness.Leader {
		query.Set("stale", "")
	}
	if c.datacenter != "" {
		query.Set("dc", c.datacenter)
	}
	u := url.URL{Scheme: "http", Host: "cluster:8500", Path: path, RawQuery: query.Encode()}
	client := jsonclient.Client{Transport: c.Transport, Header: http.Header{}, MaxBytes: maxResponse}
	if c.Token != "" {
		client.Header.Set("X-Consul-Token", c.Token)
	}
	if c.client.IsValid() {
		client.Header.Set("X-Forwarded-For", c.client.String())
	}
	resp, err := client.Get(ctx, u.String())
	if err != nil {
		return nil, err
	}
	lastContact, _ := time.ParseDuration(resp.Header.Get("X-Consul-LastContact") + "ms") // 0 without the header
	switch {
	case !c.freshness.Leader && c.freshness.Exceeded(lastContact):
		c.freshness.Leader = true
		return c.read(ctx, path, query, into)
	case resp.Status == http.StatusNotFound:
		return nil, errNotFound
	}
	if err := c.decode(ctx, resp, into); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return resp.Header, nil
}

func (c remoteCatalog) decode(ctx context.Context, resp *jsonclient.Response, into any) error {
	if !c.takesTurns {
		return resp.Decode(into)
	}
	work := cpugate.Begin(ctx)
	defer work.Done()
	if err := work.Spend(resp.Len()); err != nil {
		return err
	}
	return resp.Decode(into)
}
