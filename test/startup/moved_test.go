// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && programs

package startup

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/store"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

func addressesOf(all ...*machine) (addresses []string) {
	for _, m := range all {
		addresses = append(addresses, m.serverAddress())
	}
	return addresses
}

func launchAll(all ...*machine) {
	for _, m := range all {
		m.launch()
	}
}

// A store is refused if it is that of another node or cluster, or a copy of that of a running server.
func TestForeignStore(t *testing.T) {
	t.Parallel()
	needHostNames(t)
	s := newSite(t)
	m := s.machine(1, map[string]any{"server": true, "bootstrap_expect": 1})
	m.host = "first"
	m.start()
	m.eventually("PUT /v1/kv/k v", "true")
	m.stop()

	m.config["node_name"] = "other"
	m.refused(`records node "first", but this one is "other"`)
	delete(m.config, "node_name")
	m.host, m.config["datacenter"] = "second", "dc2"
	m.refused(`records cluster "dc1", but this one is "dc2"`)
	delete(m.config, "datacenter")

	clone := s.machine(2, map[string]any{"server": true, "bootstrap_expect": 1})
	clone.host = "clone"
	if err := os.CopyFS(clone.dir, os.DirFS(m.dir)); err != nil {
		t.Fatal(err)
	}
	m.start()
	m.eventually("GET /v1/kv/k?raw", "v")
	m.expect("PUT /v1/agent/reload", "", http.StatusOK, "")
	clone.refused("server first, which is already running at " + m.serverAddress())

	m.stop()
	m.address = s.ip(3)
	m.start()
	clone.config["retry_join"] = addressesOf(m)
	clone.refused("keep both directories")
}

// The servers of a list without names are numbered by their addresses, and keep their numbers if they swap those.
func TestNumberedServersSwapAddresses(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	s := newSite(t)
	var all []*machine
	for i := range servers {
		m := s.machine(i+1, map[string]any{})
		m.engine = true
		all = append(all, m)
	}
	list := addressesOf(all...)
	for _, m := range all {
		m.config["retry_join"] = list
	}
	launchAll(all...)
	for _, m := range all {
		m.eventually("PUT /v1/kv/k v", "true")
	}
	for _, addresses := range [][]int{{2, 3, 1}, {1, 3, 2}} {
		for i, m := range all {
			m.stop()
			m.address = s.ip(addresses[i])
		}
		launchAll(all...)
		for _, m := range all {
			m.eventually("GET /v1/kv/k?raw", "v")
			m.awaitPeers(list)
			m.expect("PUT /v1/agent/reload", "", http.StatusOK, "")
		}
	}

	// An empty server takes the number of its address, and must not displace the server that has moved away with it.
	lost := all[1]
	lost.stop()
	if err := os.RemoveAll(lost.dir); err != nil {
		t.Fatal(err)
	}
	lost.refused("server n3, which is already running at " + all[2].serverAddress())
	if _, err := store.Read(lost.dir); !errors.Is(err, store.ErrNoIdentity) {
		t.Errorf("the refused server has created a store: %v", err)
	}
}

// startDiscovered returns three servers that have discovered each other, and have the key k.
func (s *site) startDiscovered() []*machine {
	all := []*machine{s.server(1, 3), s.server(2, 3), s.server(3, 3)}
	for _, m := range all {
		m.config["retry_join"] = addressesOf(all...)
	}
	launchAll(all...)
	all[0].eventually("PUT /v1/kv/k v", "true")
	for _, m := range all {
		m.eventually("GET /v1/kv/k?stale&raw", "v")
	}
	return all
}

// awaitSaved waits until the server has saved the address of another one.
func (m *machine) awaitSaved(other *machine) {
	m.t.Helper()
	m.await("the list of servers", func() error {
		known, err := node.SavedServers(m.dir)
		if err == nil && !slices.ContainsFunc(known.Servers, func(s node.Server) bool { return s.Address == other.serverAddress() }) {
			err = fmt.Errorf("%v lacks %s", known.Servers, other.serverAddress())
		}
		return err
	})
}

// An empty replacement cannot be admitted without a quorum, and must not keep out the server that restores it.
func TestServerReturnsDespiteReplacement(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	s := newSite(t)
	all := s.startDiscovered()
	repaired, survivor := all[0], all[2]
	repaired.process.Kill()
	all[1].process.Kill()
	empty := s.server(4, 3)
	empty.config["node_name"], empty.config["retry_join"] = "s1", addressesOf(survivor)
	empty.start()
	survivor.awaitSaved(empty)

	repaired.start()
	survivor.eventually("PUT /v1/kv/returned v", "true")
	repaired.eventually("GET /v1/kv/returned?raw", "v")
	empty.process.Kill()
	survivor.awaitSaved(repaired)
	survivor.eventually("PUT /v1/kv/alone v", "true")
}

// Two servers swap their addresses while the third keeps running. In between, one address stands for both.
func TestServersSwapUnderRunningServer(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	all := newSite(t).startDiscovered()
	a, b, running := all[0], all[1], all[2]
	a.process.Kill()
	b.process.Kill()
	a.address, b.address = b.address, a.address
	a.start()
	running.eventually("PUT /v1/kv/one v", "true")
	running.awaitPeers(addressesOf(a, a, running))
	running.expect("DELETE /v1/operator/raft/peer?address="+a.serverAddress(), "", http.StatusBadRequest, "specify ?id instead")

	b.start()
	b.eventually("GET /v1/kv/one?stale&raw", "v")
	running.awaitPeers(addressesOf(all...))
}

// A client node that keeps running follows servers that swap their addresses. A server that has lost its store then
// returns at an address that raft's configuration still has for another one.
func TestServersMoveUnderClientNode(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	s := newSite(t)
	all := s.startDiscovered()
	client := s.machine(4, map[string]any{"node_name": "app", "retry_join": addressesOf(all...)})
	client.launch()
	client.eventually("PUT /v1/kv/k v", "true")
	for i, m := range all {
		m.process.Kill()
		m.address = s.ip((i+1)%servers + 1)
	}
	launchAll(all...)
	client.eventually("PUT /v1/kv/moved v", "true")
	client.awaitPeers(addressesOf(all...))

	lost := all[2]
	lost.process.Kill()
	if err := os.RemoveAll(lost.dir); err != nil {
		t.Fatal(err)
	}
	lost.launch()
	lost.eventually("GET /v1/kv/moved?stale&raw", "v")
}
