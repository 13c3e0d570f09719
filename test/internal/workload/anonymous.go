// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package workload

import (
	"context"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// anonymous sends requests without a token to a cluster with default deny. None may succeed.
type anonymous struct{ e *epoch }

func (w anonymous) run() {
	for w.e.think(25) {
		w.probe(w.e.anyNode())
	}
}

func (w anonymous) probe(to *target) {
	e, key, partition := w.e, w.e.prefix+"secret", w.e.anyPartition()
	read := func(consistency api.Consistency) request {
		return func(ctx context.Context, c *api.Client) error {
			_, _, err := c.Get(ctx, key, api.Read{Consistency: consistency, Partition: partition})
			return ignore(err, api.ErrNotFound)
		}
	}
	for what, do := range map[string]request{
		"anonymous stale read": read(api.Stale),
		"anonymous read":       read(pick(e.rnd, api.Default, api.Consistent)),
		"anonymous write": func(ctx context.Context, c *api.Client) error {
			return c.Put(ctx, key, nil, api.Write{Partition: partition})
		},
		"anonymous registration with a node": func(ctx context.Context, c *api.Client) error {
			return c.RegisterService(ctx, api.ServiceRegistration{Name: e.name + "-anonymous"})
		},
		"second ACL bootstrap": func(ctx context.Context, c *api.Client) error {
			_, err := c.BootstrapACLs(ctx, "")
			return err
		},
	} {
		e.spawn(func() {
			o := e.send(what, to, func(ctx context.Context, c *api.Client) error { return do(withToken(ctx, ""), c) }, permissionDenied)
			if o.err == nil {
				e.fail(what+" succeeded", o)
			} else if permissionDenied.matches(o.err) {
				e.cfg.Count("requests denied by ACLs")
			}
		})
	}
}
