// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"context"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/socket"
)

// A starting node listens on a port only when it can serve it. A client whose connection is refused tries another
// node immediately, while one whose connection sits in the backlog has to wait.

const (
	// startLeaderTimeout caps how long the API stays closed without a leader: status must be available in an outage.
	startLeaderTimeout = 5 * time.Second
	// startCatchUpTimeout is how long it stays closed while the node catches up. It exceeds raft's longest
	// replication backoff, which leaders of older versions do not cut short.
	startCatchUpTimeout = 12 * time.Second
)

func (c *Config) serverAddress() string {
	return net.JoinHostPort(c.BindAddress, strconv.Itoa(c.ServerPort))
}

// portChecker returns a function that checks whether listen could open an address. A nil listen is TCP.
func portChecker(listen func(string) (net.Listener, error)) func(string) error {
	if listen == nil {
		return socket.CheckBind
	}
	return func(address string) error {
		ln, err := listen(address)
		if err != nil {
			return err
		}
		return ln.Close()
	}
}

// checkPorts reports a port that is in use, before the node writes anything.
func checkPorts(cfg *Config, checkHTTP func(string) error) error {
	checkServer := socket.CheckBind
	if _, tcp := cfg.Network.(peernet.TCP); !tcp {
		checkServer = portChecker(cfg.Network.Listen)
	}
	if err := checkServer(cfg.serverAddress()); err != nil {
		return listenError("server RPC", cfg.serverAddress(), "ServerPort", err)
	}
	if err := checkHTTP(cfg.HTTPAddress); err != nil {
		return listenError("HTTP API", cfg.HTTPAddress, "HTTPPort", err)
	}
	if cfg.Security != nil {
		if err := checkHTTP(cfg.HTTPSAddress); err != nil {
			return listenError("HTTPS API", cfg.HTTPSAddress, "HTTPSAddress", err)
		}
	}
	return nil
}

// listenServer opens the server port.
func (n *Node) listenServer() error {
	if err := n.mux.Listen(n.cfg.serverAddress()); err != nil {
		return listenError("server RPC", n.cfg.serverAddress(), "ServerPort", err)
	}
	return nil
}

// awaitReady delays the opening of the API until the node is ready, or is unlikely to be ready soon.
func (n *Node) awaitReady(ctx context.Context) {
	leaderTimeout := min(2*n.cfg.Timing.HeartbeatTimeout, startLeaderTimeout)
	start := time.Now()
	unlikely := func(p *partition) bool {
		return !p.Running() || p.Status().Err != nil || p.View().Addr == "" && time.Since(start) > leaderTimeout
	}
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for n.Ready() != nil && !slices.ContainsFunc(n.partitions, unlikely) && time.Since(start) < startCatchUpTimeout {
		select {
		case <-tick.C:
		case <-n.done:
			return
		case <-ctx.Done():
			return
		}
	}
}
