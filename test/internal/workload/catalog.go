// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package workload

import (
	"context"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// catalog registers, reads and deregisters instances of one service on the epoch's node.
type catalog struct {
	set
	e         *epoch
	partition string
}

const maxInstances = 4

func newCatalog(e *epoch) *catalog { return &catalog{e: e, partition: e.anyPartition()} }

func (w *catalog) run() {
	var ids []string
	for w.e.awaitNode() && w.e.think(6) {
		if len(ids) < maxInstances {
			ids = append(ids, w.register())
		} else if w.deregister(ids[0]) {
			ids = ids[1:]
		}
		w.probe(w.e.anyNode())
	}
}

func (w *catalog) register() (id string) {
	e := w.e
	id = "instance-" + e.unique()
	o := e.send("catalog register", e.anyNode(), func(ctx context.Context, c *api.Client) error {
		return c.Register(ctx, api.CatalogRegistration{
			Node: e.name, Address: externalAddress, Service: &api.NodeService{ID: id, Service: e.name},
			Check: &api.HealthCheck{CheckID: id, Name: id, ServiceID: id, Status: api.HealthPassing},
		}, w.partition)
	})
	w.adds.add(setWrite{o, id})
	return id
}

func (w *catalog) deregister(id string) bool {
	o := w.e.send("catalog deregister", w.e.anyNode(), func(ctx context.Context, c *api.Client) error {
		return c.Deregister(ctx, api.CatalogDeregistration{Node: w.e.name, ServiceID: id}, w.partition)
	})
	w.removes.add(setWrite{o, id})
	return o.err == nil
}

func (w *catalog) read(to *target, consistency api.Consistency) op {
	r := w.e.readService(to, w.e.name, api.Read{Consistency: consistency, Partition: w.partition})
	if r.err == nil {
		w.reads.add(r)
	}
	return r.op
}

// readService reads the IDs of a service's instances.
func (e *epoch) readService(to *target, name string, how api.Read) setRead {
	r := setRead{consistency: how.Consistency}
	r.op = e.send("service health", to, func(ctx context.Context, c *api.Client) error {
		entries, _, err := c.Service(ctx, name, false, how)
		for _, entry := range entries {
			r.found = append(r.found, entry.Service.ID)
		}
		return err
	})
	return r
}

func (w *catalog) probe(to *target) { w.read(to, w.e.anyConsistency()) }

func (w *catalog) verify() {
	w.e.eventually("the catalog can be read", func() error { return w.read(w.e.anyNode(), api.Consistent).err })
}
