// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package offline

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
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
	files, err := store.List(ctx)
	if err != nil {
		return nil, err
	}
	prefix := ""
	if cluster != "" {
		prefix = backup.NamePrefix(cluster, clusterID)
	}
	var all []api.BackupFile
	for _, f := range files {
		if at, ok := backup.StartTimeInAnyLineage(prefix, f.Name); ok {
			all = append(all, api.BackupFile{Name: f.Name, At: at, SizeBytes: f.Size})
		}
	}
	slices.SortStableFunc(all, func(a, b api.BackupFile) int { return b.At.Compare(a.At) })
	return all, nil
}

// FetchBackup downloads the named archive to a file, as SaveArchive does. It fails for an encrypted archive.
func FetchBackup(ctx context.Context, b options.Backup, name, file string) (*ArchiveMeta, error) {
	return fetchBackup(ctx, b, name, file, backup.Verify)
}

// FetchEncryptedBackup is FetchBackup for an archive that may be encrypted. The saved file stays encrypted. identity is
// the text of an age identity file. If identity is empty, an encrypted archive is not verified, and its metadata is
// nil.
func FetchEncryptedBackup(ctx context.Context, b options.Backup, name, file, identity string) (*ArchiveMeta, error) {
	return fetchBackup(ctx, b, name, file, func(r io.Reader) (*ArchiveMeta, error) {
		plain, err := backupcrypt.Decrypt(r, backupcrypt.Identity(identity))
		switch {
		case errors.Is(err, backupcrypt.ErrNoIdentity):
			return nil, nil
		case err != nil:
			return nil, err
		}
		return backup.Verify(plain)
	})
}

func fetchBackup(ctx context.Context, b options.Backup, name, file string, verify func(io.Reader) (*ArchiveMeta, error)) (*ArchiveMeta, error) {
	if strings.Contains(name, "/") {
		return nil, fmt.Errorf("%w: %q contains a slash, so it is not a backup name", ErrNoBackup, name)
	}
	store, err := drivers.Open(ctx, b)
	if err != nil {
		return nil, err
	}
	defer func() { _ = store.Close() }() // it was only read
	return destination.SaveArchive(ctx, file, verify, func(w io.Writer) error {
		err := store.Read(ctx, name, func(r io.Reader) error {
			_, err := io.Copy(w, r)
			return err
		})
		if errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("%w: %w", ErrNoBackup, err)
		}
		return err
	})
}
