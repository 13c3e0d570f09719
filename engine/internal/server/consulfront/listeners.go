// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package consulfront

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/redirect"
)

const (
	// selfInterval is the pause between two requests for the agent's configuration. The agent logs each one that it denies.
	selfInterval = time.Minute
	selfTimeout  = 2 * time.Second
	maxSelfBytes = 8 << 20

	defaultHTTPSPort = ":8501"
)

// agentListeners are addresses as the agent shows them, such as tcp://127.0.0.1:8500 or unix:///run/consul.sock.
type agentListeners struct{ HTTPAddrs, HTTPSAddrs, DNSAddrs []string }

// A ListenerCheck finds the agent's listeners that consul_agent lacks, and that are therefore not redirected. One goroutine owns it.
type ListenerCheck struct {
	Agent      *Agent
	Configured options.ConsulAgent
	// Own has the node's first address for each protocol. It suggests the agent's protocols while those cannot be read.
	Own map[redirect.Protocol]string
	// UsualDNS, if set, is probed meanwhile, because an agent serves DNS by default, and a node does not.
	UsualDNS string

	known *agentListeners // nil until the agent has shown them
	due   time.Time
}

// Problem returns how clients can bypass the node, or the empty string.
func (c *ListenerCheck) Problem(ctx context.Context) string {
	if !time.Now().Before(c.due) {
		c.refresh(ctx)
	}
	var known agentListeners
	if c.known != nil {
		known = *c.known
	}
	for _, p := range []struct {
		protocol   redirect.Protocol
		configured string
		listeners  []string
	}{
		{redirect.HTTP, c.Configured.HTTPAddress, known.HTTPAddrs},
		{redirect.HTTPS, c.Configured.HTTPSAddress, known.HTTPSAddrs},
		{redirect.DNS, c.Configured.DNSAddress, known.DNSAddrs},
	} {
		name := p.protocol.Name()
		if c.known == nil && c.suggests(p.protocol) && p.configured == "" {
			return fmt.Sprintf("the node serves %s, but consul_agent.%s_address is not set: set it, or set the node's ports.%[2]s to -1 "+
				"if the agent does not serve %[1]s, or give the node's token agent:read", name, p.protocol)
		}
		for _, listener := range p.listeners {
			switch {
			case strings.HasPrefix(listener, "unix:"):
				return fmt.Sprintf("Consul's agent serves %s on %.120s, which cannot be redirected: move its clients to TCP, and remove it from the agent's addresses", name, listener)
			case p.configured == "":
				return fmt.Sprintf("Consul's agent serves %s on %.120s, where clients bypass the node: set consul_agent.%s_address", name, listener, p.protocol)
			}
		}
	}
	if c.known == nil && c.Configured.DNSAddress == "" && c.UsualDNS != "" && accepts(ctx, c.UsualDNS) {
		return fmt.Sprintf("%s serves DNS, but consul_agent.dns_address is not set: set it or, if that is not Consul's agent, give the node's token agent:read", c.UsualDNS)
	}
	return ""
}

// UsualDNS returns where an agent serves DNS by default.
func UsualDNS(a options.ConsulAgent) string {
	a = a.Dialable()
	host, _, _ := net.SplitHostPort(cmp.Or(a.HTTPAddress, a.HTTPSAddress)) // validated
	return net.JoinHostPort(host, "8600")
}

// accepts reports whether an address of this machine accepts connections.
func accepts(ctx context.Context, address string) bool {
	conn, err := (&net.Dialer{Timeout: selfTimeout}).DialContext(ctx, "tcp", address)
	if err != nil {
		return false
	}
	_ = conn.Close() // nothing was sent
	return true
}

// suggests reports whether the node was configured for a protocol. A node with certificates serves HTTPS by default, unlike an agent.
func (c *ListenerCheck) suggests(p redirect.Protocol) bool {
	address := c.Own[p]
	return address != "" && (p != redirect.HTTPS || !strings.HasSuffix(address, defaultHTTPSPort))
}

// refresh keeps what is known unless the agent shows its configuration.
func (c *ListenerCheck) refresh(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, selfTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, c.Agent.url.String()+agentPath+"self", http.NoBody)
	if err != nil {
		return
	}
	if token := c.Agent.Token(); token != "" {
		req.Header.Set("X-Consul-Token", token)
	}
	resp, err := c.Agent.RoundTrip(req)
	if err != nil {
		return // Adopt reports an unreachable agent
	}
	defer resp.Body.Close()
	c.due = time.Now().Add(selfInterval)
	var self struct{ DebugConfig agentListeners }
	if resp.StatusCode == http.StatusOK && json.NewDecoder(io.LimitReader(resp.Body, maxSelfBytes)).Decode(&self) == nil {
		c.known = &self.DebugConfig
	}
}
