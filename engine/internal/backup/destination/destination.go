// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package destination keeps the archives of clusters in directories and buckets.
//
// # What it guarantees
//
// A file has its name only once all of it was written: whatever is cut off, at any byte, leaves nothing that List
// shows. What was written is read back, and removed where it is not what it should be.
//
// # What it does not do
//
// It does not look into files, and never makes a directory or a bucket: where a disk is not mounted, there is none.
package destination

import (
	"context"
	"io"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
)

// Store holds files under names without a slash. Its errors have the destination's own words. Safe for concurrent use.
type Store interface {
	// List returns the files in order of name.
	List(ctx context.Context) ([]File, error)
	// Write makes a file of what fill writes, and has check read it back. If either fails there is no file, unless
	// the error says so: a bucket keeps an upload whose checksum it has accepted if it cannot be read back (ErrUnverified).
	Write(ctx context.Context, name string, fill func(io.Writer) error, check func(io.Reader) error) error
	// Read has take read a file from its beginning.
	Read(ctx context.Context, name string, take func(io.Reader) error) error
	// Remove removes a file; one that is not there is no error.
	Remove(ctx context.Context, name string) error
	// Close lets go of connections.
	Close() error
}

// File is one file of a store.
type File struct {
	Name string
	Size int64
}

// Open returns the store that b describes, with the credentials that this machine has for it now.
func Open(ctx context.Context, b options.Backup) (Store, error) {
	d, refused := options.ParseDestination(b.Destination)
	if refused != nil {
		return nil, refused
	}
	switch d.Kind {
	case options.S3:
		return openS3(ctx, d, b.CredentialsFile)
	case options.GS:
		return openGS(ctx, d, b.CredentialsFile)
	default:
		return directory(d.Path), nil
	}
}
