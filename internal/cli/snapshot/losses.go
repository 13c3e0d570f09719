// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package snapshot

import (
	"context"
	"fmt"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/offline"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
)

// losses counts the keys of one partition by what a restore does to them.
type losses struct {
	// index is that of the snapshot. It is 0 for one of another cluster, which makes every key newer.
	index            uint64
	created, changed int
	partial          bool // there may be more keys
}

func (l *losses) add(p api.KVPair) {
	switch {
	case p.CreateIndex > l.index:
		l.created++
	case p.ModifyIndex > l.index:
		l.changed++
	}
}

func (l *losses) describe(partition string, restored int64) string {
	bound := ""
	if l.partial {
		bound = "at least "
	}
	keys := command.Count(int(restored), "key")
	if l.index == 0 {
		return fmt.Sprintf("Keys: the restore replaces %s%s of the partition %s with the snapshot's %s.", bound, command.Count(l.created, "key"), partition, keys)
	}
	return fmt.Sprintf("Keys: the restore discards the newer writes to %s%s of the partition %s (%d created and %d changed since the snapshot), and leaves %s.",
		bound, command.Count(l.created+l.changed, "key"), partition, l.created, l.changed, keys)
}

// surveyLosses describes the writes that a restore discards.
func (o *snapshotRestore) surveyLosses(ctx context.Context, c *api.Client, m *offline.ArchiveMeta) ([]string, error) {
	lines := []string{fmt.Sprintf("The snapshot of the cluster %s was saved at %s.", m.Cluster, m.Created.UTC().Format(time.RFC3339))}
	cluster, err := c.Stores(ctx)
	if err != nil {
		return lines, err
	}
	for _, p := range m.Partitions {
		if o.Partition != "" && o.Partition != p.Name {
			continue
		}
		var l losses
		if cluster.ClusterID == m.ClusterID {
			l.index = p.Index
		}
		if err := o.countLosses(ctx, c, p.Name, &l); err != nil {
			return lines, err
		}
		lines = append(lines, l.describe(p.Name, p.Keys))
	}
	return lines, nil
}

// countLosses reads the keys of a partition. It stops after one page unless a person waits for the result, because pages
// include the values.
func (o *snapshotRestore) countLosses(ctx context.Context, c *api.Client, partition string, l *losses) error {
	for page := (api.Page{}); ; {
		pairs, meta, err := c.ListPage(ctx, "", page, api.Read{Partition: partition})
		if err != nil && page.After == "" {
			return err
		}
		for _, p := range pairs {
			l.add(p)
		}
		last := !meta.More || !o.approval.Prompts() && !o.dryRun
		l.partial = l.partial || meta.Filtered || err != nil || last && meta.More
		if last {
			return nil
		}
		page = meta.Next
	}
}
