// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/pki"
	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

// TestLoadBalancer checks the listeners for a load balancer, and that a draining node fails its checks, keeps serving, and
// closes connections. Without CloseWhileDraining, the connection stays open.
func TestLoadBalancer(t *testing.T) {
	t.Parallel()
	const balancer = "127.0.0.77"
	healthPort := 0
	c, a, _ := secure(t, Options{Servers: 1, Absent: "a"}, func(cfg *node.Config) {
		cfg.LoadBalancer = node.LoadBalancer{Address: balancer, HealthPort: healthPort}
	})
	healthPort = c.net.freePorts(t, 1)[0]
	c.Start("a")
	wait.Within(t, time.Minute, "the node is ready", func() bool { return c.Node("a").Ready() == nil })

	bundle, err := pki.Load(a.dir("root").Node(), pki.Identity{}, time.Now())
	a.fatal(err)
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{
		MinVersion: tls.VersionTLS13, ServerName: "127.0.0.1", RootCAs: bundle.Pool(), Certificates: []tls.Certificate{bundle.Certificate()},
	}}}
	defer client.CloseIdleConnections()
	expect := func(method, url, body, want string) (closed bool) {
		t.Helper()
		req, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
		a.fatal(err)
		resp, err := client.Do(req)
		a.fatal(err)
		defer resp.Body.Close()
		text, err := io.ReadAll(resp.Body)
		a.fatal(err)
		if got := strings.TrimSpace(fmt.Sprint(resp.StatusCode, " ", string(text))); got != want && (!strings.HasSuffix(want, "…") || !strings.HasPrefix(got, strings.TrimSuffix(want, "…"))) {
			t.Errorf("%s %s: got %q, want %q", method, url, got, want)
		}
		return resp.Close
	}
	_, port, err := net.SplitHostPort(c.Node("a").HTTPSAddr())
	a.fatal(err)
	secured, health := "https://"+balancer+":"+port, fmt.Sprintf("http://%s:%d", balancer, healthPort)
	serves := func(state api.BalancerState, check string) {
		t.Helper()
		expect(http.MethodGet, health+"/_status/ready", "", check)
		expect(http.MethodGet, fmt.Sprintf("http://127.0.0.1:%d/_status/ready", healthPort), "", check)
		expect(http.MethodGet, secured+"/_status/ready", "", check[:3]+"…")
		for _, query := range []string{"", "?dc=dc1"} { // the fast path, and net/http
			if closed := expect(http.MethodPut, secured+"/v1/kv/k"+query, "v", "200 true"); closed != (state == api.BalancerDraining) {
				t.Errorf("in state %s, the connection was closed: %t", state, closed)
			}
		}
		if s := c.Node("a").Stores().LoadBalancer; s.State != state || !s.Checked || s.Address != balancer {
			t.Errorf("the status is %+v, want state %s", s, state)
		}
	}
	serves(api.BalancerReady, "200 ready")
	for _, path := range []string{"/", "/ui", "/_status/stores", "/v1/status/leader", "/v1/kv/k"} {
		expect(http.MethodGet, health+path, "", "404")
	}
	expect(http.MethodPut, secured+"/v1/agent/drain", `{"duration": "25h"}`, "400 Invalid duration…")

	operator := a.client("root", c)
	defer operator.Close()
	a.fatal(operator.Drain(t.Context(), time.Hour))
	serves(api.BalancerDraining, "503 not ready")
	a.fatal(operator.CancelDrain(t.Context()))
	serves(api.BalancerReady, "200 ready")
}
