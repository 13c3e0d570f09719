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
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/relay"
)

// Datacenter is another one, whose cluster answers requests that name it (?dc).
type Datacenter struct {
	Name string
	// Addresses are host:port of its nodes' HTTP API. The next one is asked where one does not answer.
	Addresses []string
	// TLS has a certificate of that cluster; nil for plain HTTP, which is on loopback alone.
	TLS *tls.Config
}

// Relays is who answers for each of them.
func Relays(all []Datacenter, window time.Duration, log hclog.Logger) map[string]httpapi.Elsewhere {
	there := map[string]httpapi.Elsewhere{}
	for _, d := range all {
		r := &relay.Relay{
			Context: context.Background(), // every request and probe has a deadline
			Servers: func() []string { return d.Addresses }, Window: window, Logger: log.Named("relay").With("datacenter", d.Name), Scheme: "http",
			Transport: &http.Transport{
				DialContext:     (&net.Dialer{Timeout: peernet.HandshakeTimeout, KeepAliveConfig: peernet.KeepAlive}).DialContext,
				TLSClientConfig: d.TLS, TLSHandshakeTimeout: peernet.HandshakeTimeout, DisableCompression: true, IdleConnTimeout: time.Minute, MaxIdleConnsPerHost: 64,
			},
		}
		if d.TLS != nil {
			r.Scheme = "https"
		}
		there[strings.ToLower(d.Name)] = r
	}
	return there
}
