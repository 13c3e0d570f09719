// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package backups

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/backup"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/backup/destination"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/features/backups/agent"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/backupcrypt"
)

// Clients take, list and read backups through a server, so they need no credentials for the destination. The server lends its
// credentials only for this cluster's backups, because clusters may share a destination. Only the machine's owner may name another
// destination, since the server would send its credentials to any endpoint, and write to any directory.

var (
	errNoDestination = fmt.Errorf("%w: the cluster has no scheduled backups: set backup.destination in its configuration", contract.ErrRefused)
	errOwnRecipients = fmt.Errorf("%w: backups at the cluster's own destination are always encrypted to its backup.recipients: omit the recipients", contract.ErrRefused)
	errOwnerOnly     = fmt.Errorf("%w: a destination other than the cluster's backup.destination requires the node's owner token", acl.ErrDenied)
)

// Take writes and verifies a backup with every write that was acknowledged before the call. byOwner means that the request has
// the node's owner token.
func (bs *Backups) Take(ctx context.Context, req api.BackupRequest, byOwner bool) (api.BackupTaken, error) {
	a, err := bs.agentFor(req, byOwner)
	if err != nil {
		return api.BackupTaken{}, err
	}
	made, meta, err := a.Take(ctx)
	if err != nil {
		return api.BackupTaken{}, err
	}
	taken := api.BackupTaken{BackupFile: api.BackupFile{Name: made.Name, At: made.Begun.UTC(), SizeBytes: made.Size}, ID: meta.ID, Index: meta.Index}
	for _, p := range meta.Partitions {
		taken.Keys += p.Keys
	}
	return taken, nil
}

// agentFor returns the agent of the schedule, or a new one for another destination.
func (bs *Backups) agentFor(req api.BackupRequest, byOwner bool) (*agent.Agent, error) {
	own := bs.current.Load()
	isOwn := req.Destination == "" || (own != nil && sameDestination(req.Destination, own.options.Destination))
	switch {
	case isOwn && own == nil:
		return nil, errNoDestination
	case isOwn && len(req.Recipients) > 0: // a restore takes the newest backup, and would need another identity
		return nil, errOwnRecipients
	case isOwn:
		return own.agent, nil
	case !byOwner:
		return nil, errOwnerOnly
	}
	to, refused := options.ParseDestination(req.Destination)
	if refused != nil {
		return nil, fmt.Errorf("%w: the destination is invalid: %s. %s", contract.ErrRefused, refused.Why, refused.Next)
	}
	if err := backupcrypt.CheckRecipients(req.Recipients); err != nil {
		return nil, fmt.Errorf("%w: %w", contract.ErrRefused, err)
	}
	b := options.Backup{Destination: req.Destination, CredentialsFile: bs.credentialsFor(to.Kind), Recipients: strings.Join(req.Recipients, " ")}
	if b.Recipients == "" && own != nil {
		b.Recipients = own.options.Recipients
	}
	return bs.newAgent(b), nil
}

// sameDestination reports whether two valid URLs name the same directory, or the same prefix of a bucket.
func sameDestination(a, b string) bool {
	first, firstRefused := options.ParseDestination(a)
	second, secondRefused := options.ParseDestination(b)
	return firstRefused == nil && secondRefused == nil && first.String() == second.String() && first.Endpoint == second.Endpoint
}

// List returns the cluster's backups of all lineages, newest first.
func (bs *Backups) List(ctx context.Context) ([]api.BackupFile, error) {
	store, err := bs.openOwn(ctx)
	if err != nil {
		return nil, err
	}
	defer func() { _ = store.Close() }() // it was only read
	return destination.Backups(ctx, store, bs.namePrefix())
}

// Read passes a backup that List returns to take, as it is stored. For any other name, the error is contract.ErrNoBackup.
func (bs *Backups) Read(ctx context.Context, name string, take func(io.Reader) error) error {
	if _, own := backup.StartTimeInAnyLineage(bs.namePrefix(), name); !own { // this also excludes a path
		return contract.ErrNoBackup
	}
	store, err := bs.openOwn(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = store.Close() }() // it was only read
	err = store.Read(ctx, name, take)
	if errors.Is(err, fs.ErrNotExist) {
		return contract.ErrNoBackup
	}
	return err
}

func (bs *Backups) namePrefix() string { return backup.NamePrefix(bs.opts.Cluster, bs.opts.ClusterID) }

func (bs *Backups) openOwn(ctx context.Context) (destination.Store, error) {
	own := bs.current.Load()
	if own == nil {
		return nil, errNoDestination
	}
	return bs.opts.OpenDestination(ctx, own.options)
}
