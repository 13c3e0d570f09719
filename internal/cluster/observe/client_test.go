// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package observe

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

// sameAddress is a platform whose engines all listen on the same address, each on its own machine.
type sameAddress struct {
	platform.Platform // nil: methods that are not overridden panic
	engines           map[string]*httptest.Server
	t                 *testing.T
}

const plain = "127.0.0.1:8500"

func (p *sameAddress) Node(name string) platform.Communicator { return way{p, name} }

type way struct {
	p    *sameAddress
	name string
}

func (w way) Agent() *agentapi.Client { return nil }

func (w way) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	if address != plain {
		w.p.t.Errorf("node %s is dialled at %s", w.name, address)
	}
	return new(net.Dialer).DialContext(ctx, network, w.p.engines[w.name].Listener.Addr().String())
}

// With TLS, every engine serves its plaintext API on the same loopback address. The client must reach each engine
// through its node, try the leader first, send a Host header that every engine accepts, and ignore HTTP_PROXY.
func TestOneAddressOnEveryNode(t *testing.T) {
	t.Setenv("HTTP_PROXY", "http://127.0.0.1:1")
	p := &sameAddress{t: t, engines: map[string]*httptest.Server{}}
	nodes := Nodes{}
	for _, name := range []string{"a", "b", "c"} {
		p.engines[name] = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if host, _, _ := strings.Cut(r.Host, ":"); host != "localhost" {
				http.Error(w, "this node is not called "+host, http.StatusForbidden)
				return
			}
			_, _ = fmt.Fprintf(w, `{"settings": {"node": %q, "acl.authority.1": "x"}, "set": ["node", "acl.authority.1"]}`, name) // the client checks the response
		}))
		t.Cleanup(p.engines[name].Close)
		state := "Follower"
		if name == "b" {
			state = "Leader"
		}
		nodes[name] = Node{Name: name, Status: agentapi.Status{Engine: agentapi.Engine{State: agentapi.EngineRunning, HTTPAddress: plain,
			Stores: &api.NodeStores{Stores: []api.Store{{Partitions: []api.Partition{{Name: health.DefaultPartition, State: state, Term: 2}}}}}}}}
	}
	p.engines["0"] = httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("a client node received a request") }))
	t.Cleanup(p.engines["0"].Close)
	nodes["0"] = Node{Name: "0", Status: agentapi.Status{Spec: &agentapi.Spec{Node: "0", Clients: []agentapi.ClientNode{{Name: "0"}}},
		Engine: agentapi.Engine{State: agentapi.EngineRunning, HTTPAddress: plain, Leader: "127.0.0.1:8300", Stores: &api.NodeStores{}}}}
	for _, first := range []string{"b", "a", "c"} { // after the leader's engine stops, the others are tried
		set, err := nodes.Settings(t.Context(), p)
		if err != nil || set["node"] != first || len(set) != 1 {
			t.Errorf("got the settings %v, want only the node %s: %v", set, first, err)
		}
		p.engines[first].Close()
	}
	if _, err := nodes.Settings(t.Context(), p); !errors.Is(err, api.ErrNotReached) {
		t.Errorf("with no engine running: got %v, want ErrNotReached", err)
	}
}

// An engine that restarted without a quorum must not block the plan that starts the others.
func TestSettingsOfEngineThatIsNotReady(t *testing.T) {
	engine := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set(api.NotReadyHeader, "true")
		w.WriteHeader(http.StatusServiceUnavailable)
	}))
	defer engine.Close()
	nodes := Nodes{"a": {Name: "a", Status: agentapi.Status{Engine: agentapi.Engine{State: agentapi.EngineRunning, HTTPAddress: plain, Stores: &api.NodeStores{}}}}}
	_, err := nodes.Settings(t.Context(), &sameAddress{t: t, engines: map[string]*httptest.Server{"a": engine}})
	if _, responded := errors.AsType[*api.Error](err); !responded || !errors.Is(err, ErrNoEngine) {
		t.Errorf("got %v, want ErrNoEngine with the engine's response", err)
	}
}
