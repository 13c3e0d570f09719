// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package frontend

import (
	"context"
	"crypto/tls"
	"maps"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/routes"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/wiring"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/relay"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/wan"
)

// A Datacenter is another cluster, which serves the requests that name it with ?dc.
type Datacenter struct {
	Name string
	// Addresses are the host:port of its nodes' HTTP API. If one does not respond, the next is tried.
	Addresses []string
	// TLS has a certificate of that cluster. It is nil for plain HTTP, which is allowed only on loopback.
	TLS *tls.Config
}

// Datacenters returns a server's relays to the configured datacenters, and to those that ServeWAN finds. A configured one
// takes precedence.
func (f *Frontend) Datacenters(configured []Datacenter) request.Datacenters {
	fixed := map[string]request.RemoteDatacenter{}
	for _, d := range configured {
		r := f.newRelay(d.Name, func() []string { return d.Addresses }, &http.Transport{
			DialContext:     (&net.Dialer{Timeout: peernet.HandshakeTimeout, KeepAliveConfig: peernet.KeepAlive}).DialContext,
			TLSClientConfig: d.TLS, TLSHandshakeTimeout: peernet.HandshakeTimeout, DisableCompression: true, IdleConnTimeout: time.Minute, MaxIdleConnsPerHost: 64,
		})
		if d.TLS != nil {
			r.Scheme = "https"
		}
		fixed[strings.ToLower(d.Name)] = r
	}
	return func() map[string]request.RemoteDatacenter {
		if f.wan == nil {
			return fixed
		}
		all := f.joined()
		maps.Copy(all, fixed)
		return all
	}
}

// joined returns the datacenters that ServeWAN has found.
func (f *Frontend) joined() map[string]request.RemoteDatacenter {
	all := map[string]request.RemoteDatacenter{}
	for name, r := range f.wan.Relays() {
		all[name] = r
	}
	return all
}

func (f *Frontend) newRelay(datacenter string, servers func() []string, transport http.RoundTripper) *relay.Relay {
	return &relay.Relay{
		Context: context.Background(), // every request and probe has a deadline
		Servers: servers, Transport: transport, Window: f.opts.RetryWindow, Traits: routes.Traits,
		Logger: f.log.Named("relay").With("datacenter", datacenter),
	}
}

// newWAN returns nil unless the node has a WAN port.
func (f *Frontend) newWAN() *wan.Pool {
	o := &f.opts
	if o.WAN == nil {
		return nil
	}
	return wan.New(*o.WAN, wan.Node{Datacenter: o.Datacenter, Dial: f.sockets.Network(o.Network).Dial, NewRelay: f.newRelay, Logger: f.log.Named("wan")})
}

// ServeWAN serves the API to other datacenters and looks for them, if that is configured. Call it after ServeAPI.
func (f *Frontend) ServeWAN(cfg wiring.Config) {
	if f.wan == nil {
		return
	}
	cfg.WAN = true
	cfg.Datacenters = f.joined // the failover of a prepared query must not lend this server's credentials for the configured ones
	cfg.Wrap = func(_ *wiring.Config, api http.Handler) http.Handler { return f.wan.Handler(api) }
	f.serveClients(cfg, f.listenEventually("the WAN port", "ports.serf_wan", f.opts.WAN.Address, f.listenWAN), false)
	f.wg.Go(func() { f.wan.Run(f.Draining()) })
}

func (f *Frontend) listenWAN(address string) (net.Listener, error) {
	ln, err := f.opts.Network.Listen(address)
	if err != nil {
		return nil, err
	}
	var secured *tls.Config
	if security := f.opts.WAN.Security; security != nil {
		secured = security.WANServer()
	}
	return f.acceptWith(ln, secured), nil
}
