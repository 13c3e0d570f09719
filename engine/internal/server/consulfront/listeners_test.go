// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package consulfront

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/redirect"
)

func TestListenerCheck(t *testing.T) {
	const (
		usual = `"HTTPAddrs": ["tcp://127.0.0.1:8500"], "HTTPSAddrs": [], "DNSAddrs": ["tcp://127.0.0.1:8600", "udp://127.0.0.1:8600"]`
		dns   = "127.0.0.1:8600"
	)
	for name, c := range map[string]struct{ listeners, token, dnsAddress, want string }{
		"complete":             {usual, "reader", dns, ""},
		"an agent without DNS": {`"HTTPAddrs": ["tcp://127.0.0.1:8500"]`, "reader", "", ""},
		"DNS is omitted":       {usual, "reader", "", "set consul_agent.dns_address"},
		"HTTPS is omitted":     {`"HTTPSAddrs": ["tcp://127.0.0.1:8501"]`, "reader", dns, "set consul_agent.https_address"},
		"a socket":             {`"HTTPAddrs": ["tcp://127.0.0.1:8500", "unix:///run/consul.sock"]`, "reader", dns, "unix:///run/consul.sock"},
		"denied and complete":  {usual, "other", dns, ""},
		"denied and omitted":   {usual, "other", "", "the node serves DNS, but consul_agent.dns_address is not set"},
	} {
		t.Run(name, func(t *testing.T) {
			consul := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.URL.Path != "/v1/agent/self" || r.Header.Get("X-Consul-Token") != "reader" {
					http.Error(w, "Permission denied", http.StatusForbidden)
					return
				}
				fmt.Fprintf(w, `{"DebugConfig": {%s}}`, c.listeners)
			}))
			defer consul.Close()
			o := options.ConsulAgent{HTTPAddress: consul.Listener.Addr().String(), DNSAddress: c.dnsAddress}
			agent, err := NewAgent(o, func() string { return c.token }, nil)
			if err != nil {
				t.Fatal(err)
			}
			own := map[redirect.Protocol]string{redirect.HTTP: "127.0.0.1:18500", redirect.HTTPS: "127.0.0.1:8501", redirect.DNS: "127.0.0.1:18600"}
			check := ListenerCheck{Agent: agent, Configured: o, Own: own}
			if got := check.Problem(t.Context()); (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

// A node without DNS cannot guess from its own ports that the agent serves it.
func TestListenerCheckProbesTheUsualDNSPort(t *testing.T) {
	denying := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusForbidden) }))
	defer denying.Close()
	o := options.ConsulAgent{HTTPAddress: denying.Listener.Addr().String()}
	agent, err := NewAgent(o, func() string { return "" }, nil)
	if err != nil {
		t.Fatal(err)
	}
	if got := UsualDNS(o); got != "127.0.0.1:8600" {
		t.Errorf("the usual address is %s", got)
	}
	check := ListenerCheck{Agent: agent, Configured: o, UsualDNS: o.HTTPAddress} // any listener will do
	if got := check.Problem(t.Context()); !strings.Contains(got, "dns_address is not set") {
		t.Errorf("got %q", got)
	}
}
