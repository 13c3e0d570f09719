// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package httpapi

import (
	"bufio"
	"bytes"
	"context"
	"io"
	"net/http"
	"net/netip"
	"os"
	"strings"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/memo"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/routeattr"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/routes"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/wiring"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/features/clusterstatus"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/admission"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/usage"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/localstate"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/views"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// Config configures the HTTP API.
type Config struct {
	Backend Backend
	Logger  hclog.Logger
	// Metrics serves /v1/agent/metrics as JSON, and Prometheus serves it for ?format=prometheus. A nil handler results
	// in 501.
	Metrics, Prometheus http.Handler
	// Console, if not nil, serves /ui and the paths below it.
	Console http.Handler
	// Surveyor serves /_status/cluster. The type is internal, so setting it from another module is not supported.
	Surveyor *clusterstatus.Surveyor
	// Hosts are the names, without port, that are accepted in the Host header in addition to IP addresses and
	// localhost. "*" allows any name.
	Hosts []string
	// Datacenter is the name of the local datacenter, dc1 by default. As in Consul, it is converted to lower case.
	Datacenter string
	// Services holds the services that clients register with this node. If it is nil, those endpoints return 501. The
	// type is internal, so setting it from another module is not supported.
	Services *localstate.Agent
	// Autopilot is the default autopilot configuration.
	Autopilot Autopilot
	// ServersByNodeID identifies servers by the IDs of their nodes, as Consul does, unless a request has ?server-ids.
	ServersByNodeID bool
	// Addresses are reported in /v1/agent/self.
	Addresses Addresses
	// Reload applies a changed configuration. If it is nil, /v1/agent/reload returns 501.
	Reload func(context.Context) error
	// Stop shuts the process down gracefully. If it is nil, /v1/agent/leave returns 501.
	Stop func()
	// Datacenters are the other datacenters that ?dc may select, by name.
	Datacenters map[string]Elsewhere
	// Relay is set on a client node. It serves every request whose path does not start with one of the prefixes in
	// Local.
	Relay http.Handler
	Local []string
	// ClientNode also exempts from Relay the routes that a client node serves itself, such as those below /v1/agent/.
	ClientNode bool
	// Views, if it is set together with Relay, serves reads of services and watched keys. The type is internal, so setting
	// it from another module is not supported.
	Views *views.Store
	// Drainer serves /v1/agent/drain; 501 if it is nil.
	Drainer Drainer
	// Stopping is closed to terminate streaming responses.
	Stopping <-chan struct{}
	// Access resolves tokens. If it is nil, every request is allowed.
	Access Access
	// Restrictions apply in addition to Access.
	Restrictions Restrictions
	// Times limits the durations that clients may request.
	Times Times
	// Admission limits clients; nil imposes no limits. The type is internal, so setting it from another module is not supported.
	Admission *admission.Controller
	// Cache shares responses between requests, and limits the work of large reads. If it is nil, the handler has its own. The
	// type is internal, so setting it from another module is not supported.
	Cache *memo.Cache
	// Usage reports who uses the node. If it is nil, the handler has its own. The type is internal, so setting it from another
	// module is not supported.
	Usage *usage.Meter
}

// NewServer returns a server with all limits set, ready for Serve. The caller must close it.
func NewServer(cfg Config) *http.Server { return wiring.NewServer(adapt(cfg)) }

// NewHandler returns the whole API as one handler.
func NewHandler(cfg Config) http.Handler { return wiring.NewHandler(adapt(cfg)) }

// Routes returns every endpoint except the console.
func Routes() []Route { return routes.All() }

// Traits returns the attributes of the requests for a path. The type is internal, so calling it from another module is
// not supported.
func Traits(path string) routeattr.Set { return routes.Traits(path) }

// Brief reports whether a request may take the fast path: its response is short, and it is not a blocking query.
func Brief(r *http.Request) bool { return routes.Brief(r) }

// From returns r marked as forwarded by o.
func From(r *http.Request, o *Origin) *http.Request { return request.From(r, o) }

// WriteNumber returns the ID that the forwarding node assigned to the request's write. Only the first call returns it.
func WriteNumber(ctx context.Context) (kv.ID, bool) { return request.WriteNumber(ctx) }

// LoopbackNames returns the names that /etc/hosts maps to loopback addresses, or nil if the file is unreadable. A web
// page cannot rebind these names, so they are safe to accept in the Host header.
func LoopbackNames() []string {
	b, err := os.ReadFile("/etc/hosts")
	if err != nil {
		return nil
	}
	return loopbackNames(bytes.NewReader(b))
}

func loopbackNames(hosts io.Reader) (names []string) {
	for lines := bufio.NewScanner(hosts); lines.Scan(); {
		line, _, _ := strings.Cut(lines.Text(), "#")
		words := strings.Fields(line)
		if len(words) < 2 {
			continue
		}
		if ip, err := netip.ParseAddr(words[0]); err == nil && ip.IsLoopback() {
			names = append(names, words[1:]...)
		}
	}
	return names
}
