// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package peernet

import (
	"errors"
	"net"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/lineage"
)

// muxOfTwoServers returns the mux of server a, whose peer is b.
func muxOfTwoServers(t *testing.T) *Mux {
	servers := []contract.Server{{Name: "a"}, {Name: "b"}}
	m := NewMux(Options{ClusterID: "c", Node: "a", Servers: servers, Logger: hclog.NewNullLogger(), Network: TCP{}})
	t.Cleanup(m.Close)
	return m
}

// A server of another history may exchange hellos, from which it learns of that, but nothing that affects the log.
func TestOtherLineageIsRefused(t *testing.T) {
	own := lineage.ID{Founders: []lineage.Nonce{"1"}, Recoveries: []lineage.Nonce{"2"}}
	abandoned := lineage.ID{Founders: own.Founders}
	unrelated := lineage.Bootstrap("3")
	var fence Fence
	fence.Init()
	fence.SetRecord(lineage.Record{ID: own})
	fence.Open()
	m := muxOfTwoServers(t)
	endpoint := m.Endpoint("default")
	endpoint.Guard(&fence)
	for _, tc := range []struct {
		kind   Kind
		caller lineage.ID
		want   error
	}{
		{KindRaft, own, nil},
		{KindRaft, abandoned, ErrOtherLineage},
		{KindRaft, unrelated, ErrOtherLineage},
		{KindAppend, abandoned, ErrOtherLineage},
		{KindForward, abandoned, ErrOtherLineage},
		{KindRefill, abandoned, ErrOtherLineage},
		{KindHello, abandoned, nil},
	} {
		endpoint.Handle(tc.kind, "a", func(net.Conn, string) {})
		_, err := m.admit(&preamble{kind: tc.kind, clusterID: "c", partition: "default", from: "b", to: "a", lineage: tc.caller})
		if !errors.Is(err, tc.want) {
			t.Errorf("kind %d from lineage %s: got %v, want %v", tc.kind, tc.caller, err, tc.want)
		}
	}
}

// A certifiedConn is a connection whose certificate has been verified.
type certifiedConn struct {
	net.Conn
	name   string // empty for a certificate that several nodes share
	server bool
}

func (c certifiedConn) Node() (string, error) { return c.name, nil }
func (c certifiedConn) MayServe() bool        { return c.server }

// The name of a server does not give a client node's certificate the permissions of one.
func TestClientCertificateCannotActAsServer(t *testing.T) {
	m := muxOfTwoServers(t)
	for _, tc := range []struct {
		kind Kind
		conn certifiedConn
		want error
	}{
		{KindRaft, certifiedConn{name: "b", server: true}, nil},
		{KindRaft, certifiedConn{name: "b"}, errClientNode},
		{KindAppend, certifiedConn{name: "b"}, errClientNode},
		{KindForward, certifiedConn{name: "b"}, errClientNode},
		{KindAPI, certifiedConn{name: "b"}, nil},
		{KindAPI, certifiedConn{}, errClientNode},
	} {
		err := m.authenticate(tc.conn, &preamble{kind: tc.kind, from: "b"})
		if !errors.Is(err, tc.want) {
			t.Errorf("kind %d with %+v: got %v, want %v", tc.kind, tc.conn, err, tc.want)
		}
	}
}
