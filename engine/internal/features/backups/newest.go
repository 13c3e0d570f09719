// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package backups

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/backup"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/backup/destination"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/checksum"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/backupcrypt"
)

// ReadNewest passes the newest intact backup at a source (options.ParseRestoreSource) to read. It ignores this cluster's
// own backups. Only damage makes it fall back to an older archive: a failed download or a newer format is an error.
//
// If the archive is encrypted and the request lacks its file key, nothing is read, and done.Encrypted asks for that key.
//
// Each archive is verified before it is passed on, which downloads it twice but needs no space on the node.
func (bs *Backups) ReadNewest(ctx context.Context, req api.BackupRestore, read func(io.Reader) error) (done api.BackupRestored, err error) {
	src, refused := options.ParseRestoreSource(req.From)
	if refused != nil {
		return done, fmt.Errorf("%w: %s. %s", contract.ErrRefused, refused.Why, refused.Next)
	}
	store, err := bs.opts.OpenDestination(ctx, options.Backup{Destination: src.Destination, CredentialsFile: bs.credentialsFor(src.Kind)})
	if err != nil {
		return done, err
	}
	defer func() { _ = store.Close() }() // it was only read
	candidates, err := bs.candidates(ctx, store, src.Prefix)
	if err != nil {
		return done, err
	}
	for _, file := range candidates {
		key := req.FileKeys[file.Name]
		err := readDecrypted(ctx, store, file.Name, key, func(r io.Reader) error {
			m, err := backup.Read(r, backup.Visitor{})
			if err == nil {
				file.At = m.Created
			}
			return err
		})
		if errors.Is(err, backupcrypt.ErrNoIdentity) {
			if req.FileKeys == nil {
				return done, fmt.Errorf("%w: %s is encrypted, and the request has no file_keys", contract.ErrRefused, file.Name)
			}
			if done.Encrypted, err = readHeader(ctx, store, file.Name); err == nil {
				return done, nil
			}
		}
		if errors.Is(err, checksum.ErrDamaged) || errors.Is(err, backup.ErrForeign) || errors.Is(err, backupcrypt.ErrDamaged) {
			bs.opts.Logger.Warn("skipping a corrupt backup", "name", file.Name, "error", err)
			done.Skipped = append(done.Skipped, api.SkippedBackup{Name: file.Name, Error: err.Error()})
			continue
		}
		if err == nil {
			err = readDecrypted(ctx, store, file.Name, key, read)
		}
		if err != nil {
			return done, fmt.Errorf("%s: %w", file.Name, err)
		}
		bs.opts.Logger.Info("restored a backup", "name", file.Name)
		done.Archive = file
		return done, nil
	}
	newest := done.Skipped[0]
	return done, fmt.Errorf("%w: no backup is intact (%d checked): %s: %s", contract.ErrBadArchive, len(done.Skipped), newest.Name, newest.Error)
}

// readDecrypted passes the plaintext of an archive to read. key is empty if it is not known.
func readDecrypted(ctx context.Context, store destination.Store, name string, key backupcrypt.FileKey, read func(io.Reader) error) error {
	return store.Read(ctx, name, func(r io.Reader) error {
		plain, err := backupcrypt.Decrypt(r, key)
		if err != nil {
			return err
		}
		return read(plain)
	})
}

func readHeader(ctx context.Context, store destination.Store, name string) (*api.EncryptedBackup, error) {
	found := &api.EncryptedBackup{Name: name}
	err := store.Read(ctx, name, func(r io.Reader) (err error) {
		found.Header, err = backupcrypt.Header(r)
		return err
	})
	if err != nil {
		return nil, err
	}
	return found, nil
}

// candidates lists the archives whose names start with prefix, at least one, in the order of backup.Candidates.
func (bs *Backups) candidates(ctx context.Context, store destination.Store, prefix string) ([]api.BackupFile, error) {
	files, err := store.List(ctx)
	if err != nil {
		return nil, err
	}
	var names []string
	sizes, own := map[string]int64{}, bs.opts.Prefix()
	for _, f := range files {
		if f.Name == prefix { // an archive that is selected by its name need not be a scheduled backup
			return []api.BackupFile{{Name: f.Name, SizeBytes: f.Size}}, nil
		}
		if _, isOwn := backup.StartTime(own, f.Name); !isOwn && strings.HasPrefix(f.Name, prefix) {
			names, sizes[f.Name] = append(names, f.Name), f.Size
		}
	}
	if names, err = backup.Candidates(names, time.Now()); err != nil {
		return nil, fmt.Errorf("%w: %w", contract.ErrRefused, err)
	}
	all := make([]api.BackupFile, len(names))
	for i, name := range names {
		all[i] = api.BackupFile{Name: name, SizeBytes: sizes[name]}
	}
	return all, nil
}

// credentialsFor returns the credentials file of the scheduled backups, if they use the same kind of destination.
func (bs *Backups) credentialsFor(kind string) string {
	if s := bs.current.Load(); s != nil {
		if d, refused := options.ParseDestination(s.options.Destination); refused == nil && d.Kind == kind {
			return s.options.CredentialsFile
		}
	}
	return ""
}
