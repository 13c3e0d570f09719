// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package frontend

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/httpapi"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/relay"
)

// A Datacenter is another cluster, which serves the requests that name it with ?dc.
type Datacenter struct {
	Name string
	// Addresses are the host:port of its nodes' HTTP API. If one does not respond, the next is tried.
	Addresses []string
	// TLS has a certificate of that cluster. It is nil for plain HTTP, which is allowed only on loopback.
	TLS *tls.Config
}

// Relays returns a relay for each datacenter, by lowercase name.
func Relays(all []Datacenter, window time.Duration, log hclog.Logger) map[string]httpapi.Elsewhere {
	relays := map[string]httpapi.Elsewhere{}
	for _, d := range all {
		r := &relay.Relay{
			Context: context.Background(), // every request and probe has a deadline
			Servers: func() []string { return d.Addresses }, Window: window, Logger: log.Named("relay").With("datacenter", d.Name), Scheme: "http",
			Traits: httpapi.Traits,
			Transport: &http.Transport{
				DialContext:     (&net.Dialer{Timeout: peernet.HandshakeTimeout, KeepAliveConfig: peernet.KeepAlive}).DialContext,
				TLSClientConfig: d.TLS, TLSHandshakeTimeout: peernet.HandshakeTimeout, DisableCompression: true, IdleConnTimeout: time.Minute, MaxIdleConnsPerHost: 64,
			},
		}
		if d.TLS != nil {
			r.Scheme = "https"
		}
		relays[strings.ToLower(d.Name)] = r
	}
	return relays
}
