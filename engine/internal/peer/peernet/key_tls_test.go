// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package peernet

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"testing"

	"github.com/hashicorp/go-hclog"
)

// anyCertificate is a Security that accepts every node, and doubts either all or none.
type anyCertificate struct {
	noCerts
	own    tls.Certificate
	doubts bool
}

func (s anyCertificate) Server() *tls.Config {
	return &tls.Config{MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{s.own}, NextProtos: []string{"test"}}
}

func (anyCertificate) Dial(string) *tls.Config {
	return &tls.Config{MinVersion: tls.VersionTLS13, InsecureSkipVerify: true, NextProtos: []string{"test"}}
}
func (anyCertificate) Node(tls.ConnectionState) (string, error) { return "", nil }
func (s anyCertificate) NamesRole(tls.ConnectionState) bool     { return !s.doubts }

func TestDoubtedCertificateNeedsKey(t *testing.T) {
	public, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	der, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{}, &x509.Certificate{}, public, private)
	if err != nil {
		t.Fatal(err)
	}
	type end struct {
		key    string
		doubts bool
	}
	newMux := func(name string, e end) *Mux {
		o := Options{
			Node: name, ClusterID: "c", Network: TCP{}, Logger: hclog.NewNullLogger(),
			Security: anyCertificate{own: tls.Certificate{Certificate: [][]byte{der}, PrivateKey: private}, doubts: e.doubts},
		}
		if e.key != "" {
			o.Keys, o.KeyBacksTLS = func() ([][]byte, error) { return [][]byte{[]byte(e.key)}, nil }, true
		}
		o.KeyBacksRoles = e.key == "strict"
		m := NewMux(o)
		t.Cleanup(m.Close)
		return m
	}
	for name, tc := range map[string]struct {
		caller, acceptor end
		want             error
	}{
		"certificates suffice":                {end{"k", false}, end{"other", false}, nil},
		"a role and the key":                  {end{"strict", false}, end{"strict", false}, nil},
		"a role and another key":              {end{"other", false}, end{"strict", false}, errOtherKey},
		"a role and no key":                   {end{"", false}, end{"strict", false}, errKeyRequired},
		"a cluster without a key":             {end{"", true}, end{"", true}, nil},
		"a doubted caller":                    {end{"k", false}, end{"k", true}, nil},
		"a doubted acceptor":                  {end{"k", true}, end{"k", false}, nil},
		"a doubted caller with another key":   {end{"other", false}, end{"k", true}, errOtherKey},
		"a doubted caller without a key":      {end{"", true}, end{"k", true}, errKeyRequired},
		"a doubted acceptor with another key": {end{"k", true}, end{"other", false}, errOtherKey},
		"a doubted acceptor without a key":    {end{"k", true}, end{"", true}, errOtherKey},
	} {
		acceptor, route := newMux("a", tc.acceptor), Route{Kind: KindGossip}
		acceptor.Handle(route, "a", func(conn net.Conn, _ string) { _ = conn.Close() })
		if err := acceptor.Listen("127.0.0.1:0"); err != nil {
			t.Fatal(err)
		}
		acceptor.Serve()
		conn, err := newMux("b", tc.caller).Dial(t.Context(), Peer{"a", acceptor.Addr().String()}, route)
		if !errors.Is(err, tc.want) {
			t.Errorf("%s: got %v, want %v", name, err, tc.want)
		}
		if err == nil {
			_ = conn.Close()
		}
	}
}
