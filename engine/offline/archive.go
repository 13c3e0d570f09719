// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package offline

import (
	"context"
	"errors"
	"io"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/backup"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/backup/destination"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/backupcrypt"
)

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

// An ArchiveToken is a token without its secret.
type ArchiveToken struct {
	api.ACLToken
	// Fingerprint is api.SecretFingerprint of the secret.
	Fingerprint string
}

// ReadArchiveTokens returns the ACL tokens in an archive, without their secrets and without the anonymous token. It reads
// only the start of the archive, and does not verify it.
func ReadArchiveTokens(r io.Reader) ([]ArchiveToken, error) {
	var tokens []ArchiveToken
	endOfRows := errors.New("end of the rows")
	_, err := backup.Read(r, backup.Visitor{Key: func(_ *backup.Partition, e *kv.Entry, _ []byte) error {
		if e.Key != "" { // ACLs are rows of the first partition, and precede its keys
			return endOfRows
		}
		if o, _ := kv.ACLObjectOf(e); acl.HasSecret(&o) {
			token := acl.Decode[api.ACLToken](&o)
			token.SecretID = ""
			tokens = append(tokens, ArchiveToken{token, kv.Fingerprint(o.Alias)})
		}
		return nil
	}})
	if err != nil && !errors.Is(err, endOfRows) {
		return nil, err
	}
	return tokens, nil
}

// ReadArchiveMeta verifies only the checksum of the whole file. It is for an archive that a server is about to read and verify.
func ReadArchiveMeta(f io.ReadSeeker) (*ArchiveMeta, error) { return backup.ReadMeta(f) }

// ReadArchive reads and verifies a whole archive. Unless key is nil, it is called with the name and encoded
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
