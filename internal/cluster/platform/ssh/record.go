// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package ssh

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

const (
	recordFormat = "holdfast-node"
	// recordVersion is what is written. The versions 1 to 5, which releases up to 0.6.0 wrote, only lack fields.
	recordVersion = 6
)

// record is a machine's node.json, which names its cluster and node. It is created before anything else is installed,
// is removed last, and is replaced atomically and durably.
//
//	{
//	  "format": "holdfast-node",
//	  "version": 6,
//	  "cluster": {"name": "demo", "id": "9b2c…"},
//	  "node": "a",
//	  "stores": [{"match": {…}, "filesystem": "ext4", "mount": "/srv/holdfast/data1", "min_size_bytes": …}],
//	  "side_disk": {…},
//	  "binary": "4f1e…",
//	  "destroying": true,
//	  "hold": {"word": "q7…", "protected": true, "revision": 2}
//	}
type record struct {
	Format  string `json:"format"`
	Version int    `json:"version"`

	Cluster agentapi.Cluster `json:"cluster"`
	Node    string           `json:"node"`
	// Client marks a node without disks.
	Client bool `json:"client,omitempty"`
	// Pool is that of a client node. A node that has moved to a pool may have it only in its spec.
	Pool string `json:"pool,omitempty"`
	// Stores and SideDisk are the most recently requested disks.
	Stores   []agentapi.Disk `json:"stores"`
	SideDisk agentapi.Disk   `json:"side_disk"`
	// Binary is the SHA-256 of the last binary whose agent responded. It is the target of a rollback.
	Binary string `json:"binary,omitempty"`
	// Destroying is set once a destroy has started, after which the cluster can only be destroyed. The record is then
	// kept until all nodes are cleaned up, so that a partially destroyed cluster is not repaired with empty disks.
	Destroying bool `json:"destroying,omitempty"`
	// Ownership is the cluster's ownership record, replicated on all machines.
	Ownership *platform.Ownership `json:"hold,omitempty"`
}

func (r *record) equal(o *record) bool { return reflect.DeepEqual(r, o) }

// encode serializes the record, after setting the current version.
func (r *record) encode() ([]byte, error) {
	r.Version = recordVersion
	b, err := json.MarshalIndent(r, "", "  ")
	if err != nil {
		return nil, fmt.Errorf("encode node.json: %w", err)
	}
	return append(b, '\n'), nil
}

// decodeRecord parses node.json and rejects unknown versions and fields.
func decodeRecord(b []byte) (*record, error) {
	var head struct {
		Format  string `json:"format"`
		Version int    `json:"version"`
	}
	if err := json.Unmarshal(b, &head); err != nil {
		return nil, fmt.Errorf("%w: %w", errRecord, err)
	}
	switch {
	case head.Format != recordFormat:
		return nil, fmt.Errorf("%w: format %q, want %q", errRecord, head.Format, recordFormat)
	case head.Version < 1 || head.Version > recordVersion:
		return nil, fmt.Errorf("%w: version %d, but this provider supports %d", errNewer, head.Version, recordVersion)
	}
	var r record
	dec := json.NewDecoder(bytes.NewReader(b))
	dec.DisallowUnknownFields()
	if err := dec.Decode(&r); err != nil {
		return nil, fmt.Errorf("%w: %w", errRecord, err)
	}
	switch {
	case r.Cluster.Name == "" || r.Cluster.ID == "":
		return nil, fmt.Errorf("%w: cluster %q, id %q", errRecord, r.Cluster.Name, r.Cluster.ID)
	case !nameRE.MatchString(r.Node):
		return nil, fmt.Errorf("%w: node %q", errRecord, r.Node)
	}
	return &r, nil
}

// unreadable adds advice to the error of a record that cannot be decoded.
func unreadable(address string, err error) error {
	next := "Use the provider that wrote it; this step changed nothing."
	if errors.Is(err, errRecord) {
		next = "Restore the file from a copy; this step changed nothing. Without one, and if the machine holds nothing that is needed: run holdfast agent remove there, and remove the file."
	}
	return &problem.Cause{What: recordPath + " of " + address + " cannot be read", Err: err, Next: next}
}

// recordFor returns the record for node n of c. The parameter was is the existing record, or nil.
func recordFor(c platform.Cluster, n platform.Node, was *record) *record {
	r := &record{Format: recordFormat, Version: recordVersion, Cluster: agentapi.Cluster{Name: c.Name, ID: c.ID}, Node: n.Name, Ownership: c.Ownership}
	if n.Client {
		r.Client = true
		r.Pool = c.Pool
		if was != nil {
			r.Version, r.Binary, r.Ownership = was.Version, was.Binary, was.Ownership
		}
		return r
	}
	disk := func(d platform.Disk, device platform.Device, mount string, made bool) agentapi.Disk {
		return agentapi.Disk{Match: device.Match, FileSystem: d.FileSystem, Mount: mount, MinSizeBytes: d.SizeBytes, Wipe: device.Wipe, Made: made, LocalSSD: device.LocalSSD,
			AllowEphemeral: device.AllowEphemeral}
	}
	for i, d := range c.Stores {
		var device platform.Device // the zero value matches a blank device
		if i < len(n.Stores) {
			device = n.Stores[i]
		}
		made := n.Known // without a record, a known node's disks come from an earlier machine
		if was != nil {
			made = i < len(was.Stores) && was.Stores[i].Made // a newly added store is not formatted yet
		}
		r.Stores = append(r.Stores, disk(d, device, fmt.Sprintf("%s/data%d", mountsDir, i+1), made))
	}
	r.SideDisk = disk(c.SideDisk, n.SideDisk, mountsDir+"/side", n.Known)
	if was != nil {
		r.SideDisk.Made = was.SideDisk.Made
		r.Version, r.Binary, r.Ownership = was.Version, was.Binary, was.Ownership
	}
	return r
}

// machine returns the machine that the record describes.
func (r *record) machine(address string) platform.Machine {
	directory := func(d agentapi.Disk) platform.Directory {
		return platform.Directory{Path: d.Mount + "/store", SizeBytes: d.MinSizeBytes, FileSystem: d.FileSystem, Disk: &d}
	}
	if r.Client {
		return platform.Machine{Name: r.Node, Address: address}
	}
	m := platform.Machine{Name: r.Node, Address: address, SideDisk: directory(r.SideDisk)}
	for _, d := range r.Stores {
		m.Stores = append(m.Stores, directory(d))
	}
	return m
}

// Ownership implements platform.Platform. It returns the newest record among the reachable machines. If none of them belongs
// to the cluster, it waits for the others, as Adopt does.
func (p *Platform) Ownership(ctx context.Context, id string) (*platform.Ownership, error) {
	all := p.identifyAll(ctx, p.names(), (*node).try)
	h, known := all.ownership(id)
	if !known && len(all.waitFor()) > 0 {
		maps.Copy(all, p.identifyAll(ctx, all.waitFor(), (*node).wait))
		h, known = all.ownership(id)
	}
	if silent := all.failures(); !known && len(silent) > 0 {
		return nil, silent.join(len(all))
	}
	return h, nil
}

// ownership returns the cluster's newest ownership record. known is false if no machine is known to belong to the cluster.
func (as answers) ownership(id string) (h *platform.Ownership, known bool) {
	for _, a := range as {
		if has := a.claim(); has == nil || has.Cluster.ID != id {
			continue
		}
		known = true
		if a.record == nil {
			continue
		}
		if a.record.Destroying {
			return nil, true
		}
		h = h.Newer(a.record.Ownership)
	}
	return h, known
}

// SetOwnership implements platform.Platform. An unreachable machine does not prevent writes to the others.
func (p *Platform) SetOwnership(ctx context.Context, id string, h platform.Ownership) error {
	all := p.identifyAll(ctx, p.names(), (*node).try)
	failed := p.each(ctx, p.names(), func(n *node) error {
		a := all[n.name]
		if a.err != nil || a.record == nil || a.record.Cluster.ID != id || a.record.Destroying {
			return a.err
		}
		next := *a.record
		next.Ownership = &h
		return n.write(ctx, &next, false)
	})
	return failed.join(len(all))
}
