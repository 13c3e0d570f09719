// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/viewtest"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/pki"
)

// simulator simulates a client node with one blocking query in the default mode. All nodes use the certificate of a real
// one. A query that a real node would relay counts as an error, because the cost of relaying it would be missing.
func (holdfast) simulator(t *trial) (simulator, error) {
	owner := t.plainClient()
	certs, err := pki.Open(pki.Dir(owner.dir).Node(), pki.Identity{Role: pki.Node, Name: owner.name}, pki.Options{})
	if err != nil {
		return nil, err
	}
	return func(ctx context.Context, server *node, service, token string, report func(uint64)) error {
		n := viewtest.Start(viewtest.Config{Node: owner.name, Server: net.JoinHostPort(server.ip, serverPort), Security: certs})
		defer n.Close()
		for q := (viewtest.Query{Service: service, Token: token}); ; {
			switch index, err := n.Watch(ctx, q); {
			case ctx.Err() != nil:
				return ctx.Err()
			case err != nil:
				t.fail(fmt.Errorf("a simulated client node of %s: %w", server.name, err))
				_ = sleep(ctx, 250*time.Millisecond) // the next query notices a cancellation
			default:
				q.Index = index
				report(index)
			}
		}
	}, nil
}

// keyAgents gives each node a certificate of its own, because servers limit what one node may hold.
func (h holdfast) keyAgents(t *trial) (startAgent, error) {
	dir := pki.Dir(h.CA(t.dir.Path).Dir)
	ca, err := pki.OpenCA(dir.CA(), dir.CAKey(), dir.HostKey(), time.Now())
	if err != nil {
		return nil, err
	}
	key, err := pki.NewKey()
	if err != nil {
		return nil, err
	}
	keyFile := filepath.Join(string(dir), "simulated.key")
	return func(i int, token string) (keyAgent, error) {
		name := fmt.Sprint("simulated-", i)
		cert, err := ca.SignClientNode(key.Public(), name, []string{"127.0.0.1"}, time.Now(), 24*time.Hour)
		if err != nil {
			return nil, err
		}
		paths := dir.Node()
		paths.Key = keyFile
		paths.Cert = filepath.Join(string(dir), name+".crt")
		err = os.WriteFile(paths.Cert, pki.EncodeCerts(cert), 0o600)
		if err != nil {
			return nil, err
		}
		certs, err := pki.Open(paths, pki.Identity{Role: pki.Node, Name: name}, pki.Options{})
		if err != nil {
			return nil, err
		}
		config := viewtest.KeyConfig{
			Node: name, Source: hostAddress(i), Servers: t.serverAddresses(), Security: certs, Token: token, Stale: t.staleKeys,
		}
		return viewtest.StartKeyNode(config), nil
	}, pki.WriteKey(keyFile, key)
}
