// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package bootstrap

import (
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/quorum"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/belonging"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/lineage"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
)

// A claimSide is a server that takes part in discovery on a loopback port.
type claimSide struct {
	cluster, id string
	servers     []contract.Server
	leads       bool
	keys        [][]byte
}

func (s *claimSide) listen(t *testing.T, node string) (*Locator, contract.Server) {
	t.Helper()
	log := hclog.NewNullLogger()
	mux := peernet.NewMux(peernet.Options{Node: node, ClusterID: s.id, Network: peernet.TCP{}, Logger: log})
	if err := mux.Listen("127.0.0.1:0"); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(mux.Close)
	self := contract.Server{Name: node, Address: mux.Addr().String()}
	s.servers = append(s.servers, self)
	claims := Claims{Leads: func(string) bool { return s.leads }, Keys: func() [][]byte { return s.keys }}
	claims.Lineage = func() lineage.ID { return lineage.ID{} }
	options := Options{Cluster: s.cluster, Node: node, AdvertiseAddress: self.Address, Logger: log}
	l := NewLocator(mux, options, func() []contract.Server { return s.servers }, claims)
	mux.Serve()
	return l, self
}

func TestClaim(t *testing.T) {
	key, otherKey := []byte("key"), []byte("other key")
	listed := func(s contract.Server) contract.Server { return s }
	for name, tc := range map[string]struct {
		caller claimSide
		lists  func(contract.Server) contract.Server
		want   bool
	}{
		"the leader":              {claimSide{cluster: "c", id: "old", leads: true, keys: [][]byte{key}}, listed, true},
		"with a further key":      {claimSide{cluster: "c", id: "old", leads: true, keys: [][]byte{otherKey, key}}, listed, true},
		"no quorum":               {claimSide{cluster: "c", id: "old", keys: [][]byte{key}}, listed, false},
		"no key":                  {claimSide{cluster: "c", id: "old", leads: true}, listed, false},
		"another key":             {claimSide{cluster: "c", id: "old", leads: true, keys: [][]byte{otherKey}}, listed, false},
		"a cluster named apart":   {claimSide{cluster: "d", id: "old", leads: true, keys: [][]byte{key}}, listed, false},
		"the server's own leader": {claimSide{cluster: "c", id: "new", leads: true, keys: [][]byte{key}}, listed, false},
		"it seeks another server": {
			claimSide{cluster: "c", id: "old", leads: true, keys: [][]byte{key}},
			func(s contract.Server) contract.Server { return contract.Server{Name: "x", Address: s.Address} }, false,
		},
		"it has a namesake elsewhere": {
			claimSide{cluster: "c", id: "old", leads: true, keys: [][]byte{key}},
			func(s contract.Server) contract.Server { return contract.Server{Name: s.Name, Address: "127.0.0.1:1"} }, false,
		},
	} {
		t.Run(name, func(t *testing.T) {
			sought, a := (&claimSide{cluster: "c", id: "new", leads: true, keys: [][]byte{key}}).listen(t, "a")
			tc.caller.servers = []contract.Server{tc.lists(a)}
			caller, b := tc.caller.listen(t, "b")
			askAll(t.Context(), caller.mux, caller.announce(), []peernet.Peer{{Addr: a.Address}})
			claim, verdict := sought.FindClaim(t.Context(), a.Address)
			ok := verdict.Evidence != belonging.None
			if ok != tc.want || ok && !cmp.Equal(claim, Claim{ClusterID: "old", Leader: b, Servers: tc.caller.servers}) {
				t.Errorf("got %+v, %t", claim, ok)
			}
		})
	}
}

// It fails if the proof does not cover the servers that the claimed one will contact.
func TestClaimSignsItsServers(t *testing.T) {
	key := []byte("key")
	self := contract.Server{Name: "a", Address: "10.0.0.1:8300"}
	asked := announcement{Founder: quorum.Founder{Name: self.Name, Address: self.Address}, ClusterID: "new", Challenge: "1"}
	leader := announcement{ClusterID: "old", Claims: true, Servers: []contract.Server{self}}
	leader.Proofs = [][]byte{proof(key, &asked, &leader)}
	if !leader.claims(&asked, [][]byte{key}) {
		t.Fatal("the claim is refused")
	}
	leader.Servers = append(leader.Servers, contract.Server{Name: "x", Address: "10.0.0.9:8300"})
	if leader.claims(&asked, [][]byte{key}) {
		t.Error("a changed list is accepted")
	}
}

// The leader responds only once the earlier caller has a connection, on which it stays silent until the search has ended. With
// sequential calls, that connection times out first, which fails the test.
func TestSilentCallerDelaysNoClaim(t *testing.T) {
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = silent.Close() }()
	sought, a := (&claimSide{cluster: "c", id: "new", leads: true}).listen(t, "a")
	leader, b := (&claimSide{cluster: "c", id: "old", servers: []contract.Server{a}}).listen(t, "b")
	leader.claims.Leads = func(string) bool {
		conn, err := silent.Accept()
		if err != nil {
			return false
		}
		t.Cleanup(func() { _ = conn.Close() })
		_ = conn.SetReadDeadline(time.Now().Add(50 * time.Millisecond))
		_, err = io.ReadAll(conn)
		return errors.Is(err, os.ErrDeadlineExceeded) // the call is still open
	}
	sought.mu.claimants = []contract.Server{{Name: "x", Address: silent.Addr().String()}, b}
	if _, verdict := sought.FindClaim(t.Context(), a.Address); verdict.Evidence == belonging.None {
		t.Error("the leader was called only after the silent caller")
	}
}
