// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/backup"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/backup/destination"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/backup/destination/drivers"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/backupcrypt"
)

// ErrNoBackup means that the destination has no such archive.
var ErrNoBackup = errors.New("no such backup")

// Backups lists a cluster's archives at a destination, newest first, or all archives if cluster is empty. It needs no node.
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

// FetchBackup downloads the named archive to a file, as SaveArchive does. It needs no node, and fails for an encrypted archive.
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

// ArchiveMeta is the metadata of an archive.
type ArchiveMeta = backup.Meta

// SaveArchive saves the archive that fill writes to the file name. It writes to a temporary file, verifies that file by
// reading it back, and only then replaces name. If the process is killed, the next process removes the temporary file.
func SaveArchive(ctx context.Context, name string, fill func(io.Writer) error) (m *ArchiveMeta, err error) {
	return SaveEncryptedArchive(ctx, name, nil, fill)
}

// SaveEncryptedArchive is SaveArchive with encryption to age recipients, if there are any. No plaintext reaches the disk.
func SaveEncryptedArchive(ctx context.Context, name string, recipients []string, fill func(io.Writer) error) (*ArchiveMeta, error) {
	crypt, err := backupcrypt.NewEncrypter(recipients)
	if err != nil {
		return nil, err
	}
	verify := func(r io.Reader) (*ArchiveMeta, error) {
		plain, err := crypt.Decrypt(r)
		if err != nil {
			return nil, err
		}
		return backup.Verify(plain)
	}
	return destination.SaveArchive(ctx, name, verify, func(w io.Writer) error { return crypt.Encrypt(w, fill) })
}

// ReadArchiveKeys is like ReadArchive, for the keys of one partition with their values. locked means that a session held the key.
// The entry is valid only during the call.
func ReadArchiveKeys(f io.ReadSeeker, partition string, key func(e *kv.Entry, locked bool)) (*ArchiveMeta, error) {
	locked := map[string]bool{} // rows precede the keys
	return backup.ReadFile(f, backup.Visitor{Key: func(p *backup.Partition, e *kv.Entry, _ []byte) error {
		switch {
		case p.Name != partition:
		case e.Key == "":
			locked[kv.LockedKey(e)] = true
		default:
			key(e, locked[e.Key])
		}
		return nil
	}})
}

// ReadArchiveTokens returns the ACL tokens in an archive, without their secrets and without the anonymous token. It reads
// only the start of the archive, and does not verify it.
func ReadArchiveTokens(r io.Reader) ([]api.ACLToken, error) {
	var tokens []api.ACLToken
	endOfRows := errors.New("end of the rows")
	_, err := backup.Read(r, backup.Visitor{Key: func(_ *backup.Partition, e *kv.Entry, _ []byte) error {
		if e.Key != "" { // ACLs are rows of the first partition, and precede its keys
			return endOfRows
		}
		o, ok := kv.ACLObjectOf(e)
		if ok && strings.HasPrefix(o.Name, acl.TokenPrefix) && o.Name != acl.TokenPrefix+acl.AnonymousID {
			token := acl.Decode[api.ACLToken](&o)
			token.SecretID = ""
			tokens = append(tokens, token)
		}
		return nil
	}})
	if err != nil && !errors.Is(err, endOfRows) {
		return nil, err
	}
	return tokens, nil
}

// ReadArchive reads and verifies a whole archive, without a node. Unless key is nil, it is called with the name and encoded
// size of each key, before verification is complete.
func ReadArchive(f io.ReadSeeker, key func(name string, size int)) (*ArchiveMeta, error) {
	var v backup.Visitor
	if key != nil {
		v.Key = func(_ *backup.Partition, e *kv.Entry, encoded []byte) error {
			if e.Key != "" {
				key(e.Key, len(encoded))
			}
			return nil
		}
	}
	return backup.ReadFile(f, v)
}
