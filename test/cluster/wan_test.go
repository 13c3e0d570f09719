// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

// A wan is a cluster with TLS and the default timing, whose servers are in different regions. Cuts drop packets silently.
type wan struct {
	*Cluster
	links *virtual.Network
}

// wanDelay returns the one-way delay between two servers.
func wanDelay(w virtual.Way) time.Duration {
	ms := map[[2]string]int{{"a", "b"}: 26, {"b", "c"}: 40, {"a", "c"}: 62}[pair(w.From, w.To)]
	return time.Duration(cmp.Or(ms, 30)) * time.Millisecond / 2
}

// wanPort translates the loopback addresses of a Cluster to those of the machines.
type wanPort struct {
	*virtual.Port
	ips     map[string]string
	servers []node.Server
}

// Dial implements node.Network.
func (p wanPort) Dial(ctx context.Context, address string) (net.Conn, error) {
	i := slices.IndexFunc(p.servers, func(s node.Server) bool { return s.Address == address })
	_, port, err := net.SplitHostPort(address)
	if err != nil || i < 0 {
		return nil, fmt.Errorf("no server at %s", address)
	}
	return p.Port.Dial(ctx, net.JoinHostPort(p.ips[p.servers[i].Name], port))
}

func newWAN(t *testing.T, servers int, configure ...func(*node.Config)) *wan {
	t.Helper()
	ips := map[string]string{}
	for i := range servers {
		ips[string(rune('a'+i))] = fmt.Sprint("10.0.0.", i+1)
	}
	w := &wan{links: virtual.NewNetwork(0, ips)}
	w.links.Delay(wanDelay)
	w.Cluster, _, _ = secure(t, Options{Servers: servers}, append([]func(*node.Config){func(cfg *node.Config) {
		cfg.Network, cfg.Timing = wanPort{w.links.Attach(cfg.Node), ips, cfg.Servers}, node.Timing{}
	}}, configure...)...)
	w.Put("a", "k", "old")
	return w
}

// drop drops all packets between a server and others, until heal is called.
func (w *wan) drop(name string, others ...string) (heal func()) {
	var ways []virtual.Way
	for _, other := range others {
		ways = append(ways, virtual.Way{From: name, To: other}, virtual.Way{From: other, To: name})
	}
	w.links.Cut(false, ways...)
	return func() { w.links.Cut(true, ways...) }
}

func (w *wan) except(name string) []string {
	return slices.DeleteFunc(slices.Clone(w.Names()), func(other string) bool { return other == name })
}

// lead transfers leadership to a server.
func (w *wan) lead(name string) {
	w.tb.Helper()
	Eventually(w.tb, name+" to lead", func() error {
		if leader := w.Leader("default"); leader != name {
			return errors.Join(errors.New(leader+" leads"), w.Node(leader).TransferLeader(w.tb.Context(), "default", name))
		}
		return nil
	})
}

// ifShort returns short with -short, and otherwise long.
func ifShort[T any](short, long T) T {
	if !tier.Has(tier.Long) {
		return short
	}
	return long
}
