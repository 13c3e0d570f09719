// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"context"
	"fmt"
	"net"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/viewtest"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/pki"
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
