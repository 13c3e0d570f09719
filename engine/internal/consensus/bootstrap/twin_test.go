// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package bootstrap

import (
	"context"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
)

func newMux(t *testing.T, node, clusterID string) *peernet.Mux {
	t.Helper()
	mux := peernet.NewMux(peernet.Options{Node: node, ClusterID: clusterID, Network: peernet.TCP{}, Logger: hclog.NewNullLogger()})
	t.Cleanup(mux.Close)
	return mux
}

// runServer starts a server that responds to discovery, and lists the others.
func runServer(t *testing.T, node, clusterID, storeID string, others ...contract.Server) contract.Server {
	t.Helper()
	mux := newMux(t, node, clusterID)
	if err := mux.Listen("127.0.0.1:0"); err != nil {
		t.Fatal(err)
	}
	self := contract.Server{Name: node, Address: mux.Addr().String()}
	all := append([]contract.Server{self}, others...)
	NewLocator(mux, Options{Node: node, StoreID: storeID, AdvertiseAddress: self.Address}, func() []contract.Server { return all }, Claims{})
	mux.Serve()
	return self
}

func TestFindTwin(t *testing.T) {
	original, older := runServer(t, "a", "ours", "first"), runServer(t, "a", "ours", "")
	foreign := runServer(t, "a", "theirs", "first")
	peer := runServer(t, "b", "ours", "second", original)
	for name, c := range map[string]struct {
		storeID     string
		known, want contract.Server
		join        []string
	}{
		"a copy":                        {storeID: "first", known: original, want: original},
		"another store":                 {storeID: "other", known: original},
		"no store":                      {known: original, want: original},
		"no store is announced":         {storeID: "first", known: older, want: older},
		"another cluster":               {known: foreign},
		"where a peer has it":           {storeID: "first", known: peer, want: original},
		"only retry_join leads to them": {storeID: "first", known: foreign, join: []string{peer.Address}, want: original},
	} {
		join := func(context.Context) []string { return c.join }
		got := FindTwin(t.Context(), newMux(t, "a", ""), Options{Node: "a", StoreID: c.storeID}, "ours", []contract.Server{c.known}, join)
		if got != c.want.Address {
			t.Errorf("%s: got %q, want %q", name, got, c.want.Address)
		}
	}
}
