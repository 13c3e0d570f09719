// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/backup"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/backup/destination/drivers"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/feature"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/operatorhttp"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/features/backups"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/lineage"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/backupcrypt"
)

func (n *Node) newBackups() *backups.Backups {
	return backups.New(backups.Options{
		Cluster: n.cfg.Cluster, ClusterID: n.cfg.ClusterID, Node: n.cfg.Node, Partitions: n.partitionNames(), Prefix: n.backupPrefix, Logger: n.log,
		Usage: n.quota.Usage, Memory: n.cfg.Limits.Memory,
		Opened:  func() <-chan struct{} { return n.setup.Opened() },
		Replica: func(name string) (feature.Replica, error) { return n.partition(name) },

		OpenDestination:  drivers.Open,
		OnForeignRestore: func(clusterID string) { n.timeline.RecordForeignRestore(clusterID) },
	})
}

// backupPrefix returns the prefix of the backups of the current lineage. A recovery of any partition changes it.
func (n *Node) backupPrefix() string {
	bootstrap := lineage.ID{Founders: n.partitions[0].members.Lineage().Founders}
	recovery := ""
	for _, p := range n.partitions {
		recovery += lineage.ID{Recoveries: p.members.Lineage().Recoveries}.String()
	}
	return backup.LineagePrefix(backup.NamePrefix(n.cfg.Cluster, n.cfg.ClusterID), bootstrap.String(), recovery)
}

// SetBackup replaces the schedule of backups, which the leader of the default partition takes. An empty destination
// disables them. If b differs from the current schedule, a backup in progress is canceled.
func (n *Node) SetBackup(b options.Backup) error {
	if b.Destination != "" {
		b = b.WithDefaults()
	}
	if err := validateBackup(b); err != nil {
		return err
	}
	n.backups.Schedule(b)
	return nil
}

func validateBackup(b options.Backup) error {
	if b.Destination == "" {
		return nil
	}
	if refused := b.WithDefaults().Validate(); refused != nil {
		return fmt.Errorf("%w: %w", ErrConfig, refused)
	}
	if err := backupcrypt.CheckRecipients(strings.Fields(b.Recipients)); err != nil {
		return fmt.Errorf("%w: backup.recipients: %w", ErrConfig, err)
	}
	return nil
}

// Archive implements wiring.Server.
func (n *Node) Archive(ctx context.Context, partition string, c contract.Consistency) (operatorhttp.Archive, contract.Meta, error) {
	a, meta, err := n.backups.Archive(ctx, partition, c)
	if err != nil {
		return nil, meta, err
	}
	return a, meta, nil
}

// Restore implements wiring.Server.
func (n *Node) Restore(ctx context.Context, r io.Reader, o contract.RestoreOptions) error {
	if n.setup.Pending() {
		return n.restoreDuringSetup(ctx, r, o)
	}
	return n.backups.Restore(ctx, r, o)
}

// CheckRestore implements wiring.Server.
func (n *Node) CheckRestore(ctx context.Context, r io.Reader, o contract.RestoreOptions) error {
	if n.setup.Pending() {
		return n.backups.CheckRestore(ctx, r, o, n.setup)
	}
	return n.backups.CheckRestore(ctx, r, o, nil)
}

// TakeBackup implements wiring.Server.
func (n *Node) TakeBackup(ctx context.Context, r api.BackupRequest, byOwner bool) (api.BackupTaken, error) {
	return n.backups.Take(ctx, r, byOwner)
}

// ListBackups implements wiring.Server.
func (n *Node) ListBackups(ctx context.Context) ([]api.BackupFile, error) { return n.backups.List(ctx) }

// ReadBackup implements wiring.Server.
func (n *Node) ReadBackup(ctx context.Context, name string, take func(io.Reader) error) error {
	return n.backups.Read(ctx, name, take)
}
