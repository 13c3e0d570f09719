// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package frontend

import (
	"net"
	"net/http"
	"net/netip"
	"strconv"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/socket"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/wiring"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/budget"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/portlimit"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/capacity"
)

// LoadBalancer configures the listeners for a load balancer. The zero value opens none.
type LoadBalancer struct {
	// Address is the IP address of a passthrough load balancer, or empty. HTTPS and the health port listen there too, even
	// before the machine has a local route for it.
	Address string
	// HealthPort serves GET /_status/ready over plain HTTP, and nothing else.
	HealthPort int
}

// These limit the connections to the health port, which anyone may open.
const (
	healthTimeout  = 5 * time.Second
	maxHealthConns = 256
)

// BalancerStatus returns what the load balancer sees of the node, or nil if it has no health port.
func (f *Frontend) BalancerStatus() *api.LoadBalancer {
	lb := f.opts.LoadBalancer
	if lb.HealthPort == 0 {
		return nil
	}
	s := f.balancer.Status()
	s.Address, s.HealthPort = lb.Address, lb.HealthPort
	return &s
}

// serveBalancer opens HTTPS at the load balancer's address, and then the health port. The API must be served already.
func (f *Frontend) serveBalancer(cfg wiring.Config) error {
	o := &f.opts
	if o.LoadBalancer.HealthPort == 0 {
		return nil
	}
	if address, ok := o.LoadBalancer.counterpart(f.httpsAddr); ok {
		ln, err := socket.ListenNonlocal(address)
		if err != nil {
			return listenError("HTTPS API", address, "load_balancer.address", err)
		}
		f.serveClients(cfg, f.accept(ln, true), true)
	}
	ready := func() bool { return f.Draining().Err() == nil && f.backend(&cfg).Ready() == nil }
	f.Every(time.Second, func(time.Time) { f.balancer.Observe(ready()) })

	host, _, _ := net.SplitHostPort(o.ServerAddress) // validated
	addresses := []string{net.JoinHostPort(host, strconv.Itoa(o.LoadBalancer.HealthPort))}
	if address, ok := o.LoadBalancer.counterpart(addresses[0]); ok { // a passthrough load balancer checks its own address
		addresses = append(addresses, address)
	}
	files := capacity.OpenFiles()
	checks := portlimit.New(portlimit.Options{ // with a reserve, so that a node is not taken out of service because one client has filled it
		Limit: "health_port", What: "connections to the health port",
		Ledger: f.Budget(), Kind: budget.Connection, Cost: budget.Cost{Bytes: 32 << 10, Descriptors: 1},
		Max: min(max(files/32, 2), maxHealthConns), Reserved: min(max(files/128, 2), 16), Pinned: true,
	})
	for _, address := range addresses {
		ln, err := socket.ListenNonlocal(address)
		if err != nil {
			return listenError("health checks", address, "load_balancer.health_port", err)
		}
		s := &http.Server{
			Handler: f.balancer.Handler(ready), DisableGeneralOptionsHandler: true,
			ReadHeaderTimeout: healthTimeout, ReadTimeout: healthTimeout, WriteTimeout: healthTimeout, MaxHeaderBytes: 4 << 10,
			ErrorLog: f.log.StandardLogger(&hclog.StandardLoggerOptions{ForceLevel: hclog.Debug}),
		}
		s.SetKeepAlivesEnabled(false)
		f.serve(s, f.sockets.Listen(checks.Listen(ln)))
	}
	return nil
}

// counterpart returns the load balancer's address with the port of a listener. ok is false if there is no such address or
// listener, or if the listener accepts those connections already.
func (lb LoadBalancer) counterpart(listener string) (address string, ok bool) {
	host, port, err := net.SplitHostPort(listener)
	own, _ := netip.ParseAddr(host) // invalid for localhost
	balancer, _ := netip.ParseAddr(lb.Address)
	return net.JoinHostPort(lb.Address, port), err == nil && balancer.IsValid() && !own.IsUnspecified() && own != balancer
}
