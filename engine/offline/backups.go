// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package offline

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/backup"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/backup/destination"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/backup/destination/drivers"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/backupcrypt"
)

// ErrNoBackup means that the destination has no such archive.
var ErrNoBackup = errors.New("no such backup")

// Backups lists a cluster's archives at a destination, newest first, or all archives if cluster is empty.
func Backups(ctx context.Context, b options.Backup, cluster, clusterID string) ([]api.BackupFile, error) {
	store, err := drivers.Open(ctx, b)
	if err != nil {
		return nil, err
	}
	defer func() { _ = store.Close() }() // it was only read
	prefix := ""
	if cluster != "" {
		prefix = backup.NamePrefix(cluster, clusterID)
	}
	return destination.Backups(ctx, store, prefix)
}

// ReadBackup copies the named archive from a destination to w.
func ReadBackup(ctx context.Context, b options.Backup, name string, w io.Writer) error {
	if strings.Contains(name, "/") {
		return fmt.Errorf("%w: %q contains a slash, so it is not a backup name", ErrNoBackup, name)
	}
	store, err := drivers.Open(ctx, b)
	if err != nil {
		return err
	}
	defer func() { _ = store.Close() }() // it was only read
	err = store.Read(ctx, name, func(r io.Reader) error {
		_, err := io.Copy(w, r)
		return err
	})
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%w: %w", ErrNoBackup, err)
	}
	return err
}

// SaveBackup is SaveArchive for a backup that may be encrypted. The saved file stays encrypted. Without an identity, an encrypted
// archive is not verified, and its metadata is nil.
func SaveBackup(ctx context.Context, file string, identity backupcrypt.Identity, fill func(io.Writer) error) (*ArchiveMeta, error) {
	verify := func(r io.Reader) (*ArchiveMeta, error) {
		plain, err := backupcrypt.Decrypt(r, identity)
		switch {
		case errors.Is(err, backupcrypt.ErrNoIdentity):
			return nil, nil
		case err != nil:
			return nil, err
		}
		return backup.Verify(plain)
	}
	return destination.SaveArchive(ctx, file, verify, fill)
}
