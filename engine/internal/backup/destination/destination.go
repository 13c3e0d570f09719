// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package destination defines the stores of archives, and implements them for directories. Package drivers adds the
// buckets, so that code which only saves a file links no cloud SDK.
//
// A file appears under its name only after it was written completely, so List never shows an interrupted write. Every
// file is read back, and removed if it fails verification.
//
// The package does not interpret files. It never creates a directory or bucket, because a missing directory may mean
// that a disk is not mounted.
package destination

import (
	"context"
	"errors"
	"io"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/backup"
)

// Store holds files under names without a slash. Its errors include the destination's own messages. It is safe for
// concurrent use.
type Store interface {
	// List returns the files in order of name.
	List(ctx context.Context) ([]File, error)
	// Write creates a file from the output of fill, and verifies it by passing its contents to check. If either fails,
	// no file remains unless the error reports otherwise: a bucket keeps an upload whose checksum it accepted but that
	// cannot be read back (ErrUnverified).
	Write(ctx context.Context, name string, fill func(io.Writer) error, check func(io.Reader) error) error
	// Read passes the contents of a file to take.
	Read(ctx context.Context, name string, take func(io.Reader) error) error
	// Remove deletes a file. A missing file is not an error.
	Remove(ctx context.Context, name string) error
	// Close releases connections.
	Close() error
}

// File is one file of a store.
type File struct {
	Name string
	Size int64
}

// Backups lists the backups in a store, newest first. prefix is a backup.NamePrefix, or empty for those of all clusters.
func Backups(ctx context.Context, s Store, prefix string) ([]api.BackupFile, error) {
	files, err := s.List(ctx)
	if err != nil {
		return nil, err
	}
	all := []api.BackupFile{}
	for _, f := range files {
		if at, ok := backup.StartTimeInAnyLineage(prefix, f.Name); ok {
			all = append(all, api.BackupFile{Name: f.Name, At: at, SizeBytes: f.Size})
		}
	}
	slices.SortStableFunc(all, func(a, b api.BackupFile) int { return b.At.Compare(a.At) })
	return all, nil
}

// ErrUnverified is returned by Store.Write for a file that exists although it was not checked.
var ErrUnverified = errors.New("was uploaded and is kept, but could not be read back")

// SaveArchive atomically replaces a file with the archive that fill writes, after verify has read it back from the disk.
func SaveArchive(ctx context.Context, name string, verify func(io.Reader) (*backup.Meta, error), fill func(io.Writer) error) (m *backup.Meta, err error) {
	err = WriteFile(ctx, name, fill, func(r io.Reader) error {
		m, err = verify(r)
		return err
	})
	return m, err
}
