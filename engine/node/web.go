// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/httpapi"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/brief"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peernet"
)

// listenHTTP opens the plain listener of the HTTP API and, where there are certificates, that of TLS behind it.
func listenHTTP(cfg *Config, sockets *peernet.ConnSet, crowd *crowd) ([]net.Listener, error) {
	web, err := cfg.ListenHTTP(cfg.HTTPAddress)
	if err != nil {
		return nil, listenError("HTTP API", cfg.HTTPAddress, "HTTPPort", err)
	}
	web = sockets.Listen(crowd.watch(web))
	if cfg.Security == nil {
		return []net.Listener{web}, nil
	}
	safe, err := cfg.ListenHTTP(cfg.HTTPSAddress)
	if err != nil {
		return nil, listenError("HTTPS API", cfg.HTTPSAddress, "HTTPSAddress", err)
	}
	return []net.Listener{web, tls.NewListener(sockets.Listen(crowd.watch(safe)), cfg.Security.HTTPS())}, nil
}

// addresses are those of listenHTTP's listeners.
func addresses(web []net.Listener) (plain, secured string) {
	plain = web[0].Addr().String()
	if len(web) > 1 {
		secured = web[1].Addr().String()
	}
	return plain, secured
}

// webServer is a server of the HTTP API.
type webServer interface {
	Serve(ln net.Listener) error
	Shutdown(ctx context.Context) error
	Close() error
}

// withFastPath puts the fast path for short requests in front of s, unless it is disabled.
func withFastPath(cfg *Config, s *http.Server) webServer {
	if cfg.DisableHTTPFastPath {
		return s
	}
	fast := brief.New(s, httpapi.Brief)
	fast.Multiplexing = cfg.HTTPMultiplexing
	return fast
}

// drainTime is how long requests under way may take to end.
const drainTime = 2 * time.Second

// stopHTTP ends the servers of the HTTP API, once their clients have heard that they do.
func stopHTTP(ctx context.Context, servers []webServer, f *farewell, clients *crowd) {
	f.say(clients)
	drain, cancel := context.WithTimeout(ctx, drainTime)
	defer cancel()
	var wg sync.WaitGroup
	for _, s := range servers {
		wg.Go(func() {
			if err := s.Shutdown(drain); err != nil {
				_ = s.Close() // those that are left are cut off
			}
		})
	}
	wg.Wait()
}
