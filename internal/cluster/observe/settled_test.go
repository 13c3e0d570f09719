// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package observe

import (
	"context"
	"encoding/json"
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
)

// oneAgent is a platform whose nodes share one agent.
type oneAgent struct {
	platform.Platform // nil: methods that are not overridden panic
	server            *httptest.Server
}

func (p oneAgent) Node(string) platform.Communicator { return p }

func (p oneAgent) Agent() *agentapi.Client {
	return agentapi.NewClientWithDialer(func(ctx context.Context) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", p.server.Listener.Addr().String())
	})
}

func (p oneAgent) DialContext(context.Context, string, string) (net.Conn, error) {
	return nil, net.ErrClosed
}

// An engine that briefly fails to respond to its agent is not reported as starting. Settled does not wait for an engine
// whose agent is converging.
func TestSettled(t *testing.T) {
	for _, tc := range []struct {
		name       string
		converging *agentapi.Converging
		want       string
		asked      int32
	}{
		{"slow", nil, agentapi.EngineRunning, 3},
		{"converging", &agentapi.Converging{}, agentapi.EngineStarting, 1},
	} {
		t.Run(tc.name, func(t *testing.T) {
			var asked atomic.Int32
			p := oneAgent{server: httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				st := agentapi.Status{Engine: agentapi.Engine{State: agentapi.EngineStarting}, Converging: tc.converging}
				if asked.Add(1) == 3 {
					st.Engine.State = agentapi.EngineRunning
				}
				_ = json.NewEncoder(w).Encode(st) // the client checks the response
			}))}
			t.Cleanup(p.server.Close)
			n := Settled(t.Context(), p, []string{"a"})["a"]
			if n.Err != nil || n.Status.Engine.State != tc.want || asked.Load() != tc.asked {
				t.Errorf("got %+v after %d requests", n, asked.Load())
			}
		})
	}
}
