// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package command

import (
	"context"
	"net"
	"net/url"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

// DefaultToOwnerToken makes the target use the owner token of the agent at socket, and reports whether it does.
// It does not if the user gave a token, if an address may be another machine's, or if the agent does not provide one.
func (t *Target) DefaultToOwnerToken(ctx context.Context, socket string) bool {
	if header, err := t.consul.header(t.Env); err != nil || header.Get("X-Consul-Token") != "" || !allLocal(t.Addrs()) {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, CallTimeout)
	defer cancel()
	owner, err := agentapi.NewClient(socket).EngineToken(ctx)
	if err != nil {
		return false
	}
	t.ownerToken = owner.Token
	return true
}

// AwaitOwnerToken waits briefly until the engine accepts the token. The agent may have just created it, and the
// engine reads the file at most once a second. The requests that follow report any error.
func AwaitOwnerToken(ctx context.Context, c *api.Client, partition string) {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	for {
		if _, err := c.RaftConfiguration(ctx, partition); err == nil {
			return
		}
		if !retry.Sleep(ctx, 250*time.Millisecond) {
			return
		}
	}
}

// allLocal reports whether every address is a loopback address or the Unix socket.
func allLocal(addrs []string) bool {
	for _, addr := range addrs {
		if !strings.Contains(addr, "://") {
			addr = "http://" + addr
		}
		u, err := url.Parse(addr)
		if err != nil || u.Host != socketAddress && u.Hostname() != "localhost" && !net.ParseIP(u.Hostname()).IsLoopback() {
			return false
		}
	}
	return true
}
