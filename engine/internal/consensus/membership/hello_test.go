// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package membership

import (
	"errors"
	"net"
	"reflect"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/divergence"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/replica"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/stores"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
)

func TestRejoinOnlyForOwnNode(t *testing.T) {
	caller, conn := net.Pipe()
	defer func() { _ = conn.Close() }()
	go func() {
		_ = peernet.WriteMessage(caller, &hello{Node: "b", ID: "c.00000001", Rejoin: &rejoinRequest{}})
	}()
	if err := new(Manager).respond(conn, "b"); !errors.Is(err, peernet.ErrImpostor) {
		t.Errorf("a request of node b for a server of node c returned %v", err)
	}
}

// A node that is not in the list of servers is refused unless it requests a repair. Even then it learns nothing about this server,
// and its other requests reach nothing: the manager has none of the parts that would handle them.
func TestUnlistedNodeOnlyRequestsRepair(t *testing.T) {
	m := &Manager{r: replica.New(replica.Options{Log: &stores.Log{}, Logger: hclog.NewNullLogger()}, nil)}
	h := hello{Node: "b", ID: "b.00000001", Address: "127.0.0.1:1", Raise: true, Barrier: true, Check: true, Hash: &divergence.Report{}}
	caller, conn := net.Pipe()
	defer func() { _ = conn.Close() }()
	if err := m.respondToUnlisted(conn, &h); !errors.Is(err, peernet.ErrImpostor) {
		t.Fatalf("a hello without a request for a repair returned %v", err)
	}
	h.Rejoin = &rejoinRequest{}
	go func() { _ = m.respondToUnlisted(conn, &h) }()
	var w helloResponse
	if err := peernet.ReadMessage(caller, &w); err != nil || !reflect.DeepEqual(w, helloResponse{}) {
		t.Errorf("the response is %+v (%v)", w, err)
	}
}
