// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package enroll

import (
	"context"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/pki"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

// followInterval is how often Follow checks, in memory, whether the node has met an unknown authority.
const followInterval = 5 * time.Second

// Follow lets a client node with a configured certificate verify the nodes that have enrolled, until ctx is done. It contacts no
// server before the node has met one of them. It uses only Servers and Dial of o, and its TLS.Scope.
func Follow(ctx context.Context, certs *pki.Certs, o Options) {
	k := &Keeper{Certs: certs, opts: o}
	var asked time.Time
	for retry.Sleep(ctx, jitter(followInterval)) {
		trusted := certs.Authorities()
		if trusted.Missed() || len(trusted.List()) > 0 && time.Since(asked) >= checkInterval {
			k.learnAuthorities(ctx)
			asked = time.Now()
		}
	}
}

// learnAuthorities trusts the authorities of the first server that knows them. Without one, it confirms the previous list, so that
// only another unknown authority causes an early attempt.
func (k *Keeper) learnAuthorities(ctx context.Context) {
	list := k.Authorities().List()
	for address := range k.servers(ctx) {
		conn, _, err := k.connect(ctx, address, trust{configured: k.Current().CAs, scope: k.opts.TLS.Scope})
		if err != nil {
			continue
		}
		offered, current, err := receiveOffer(conn)
		_ = conn.NetConn().Close() // the offer is delimited
		if err == nil && current {
			list, k.last = offered, address
			break
		}
	}
	k.Authorities().Set(list)
}
