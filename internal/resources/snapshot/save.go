// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package snapshot

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/backupcrypt"
)

// save writes a snapshot to a temporary file, and renames it to file once it is complete, synced and verified.
func save(ctx context.Context, c *api.Client, partition, file string, recipients []string) (info api.SnapshotInfo, err error) {
	crypt, err := backupcrypt.NewEncrypter(recipients)
	if err != nil {
		return info, err
	}
	dir := filepath.Dir(file)
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return info, err
	}
	f, err := os.CreateTemp(dir, filepath.Base(file)+".partial*") // mode 0600
	if err != nil {
		return info, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, os.Remove(f.Name()))
		}
	}()
	if err = crypt.Encrypt(f, func(w io.Writer) error { return c.SaveSnapshot(ctx, w, api.Read{Partition: partition}) }); err == nil {
		err = f.Sync()
	}
	if err == nil {
		_, err = f.Seek(0, io.SeekStart)
	}
	var plain io.Reader
	if err == nil {
		plain, err = crypt.Decrypt(f)
	}
	if err == nil {
		info, err = api.CheckSnapshot(plain)
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return info, err
	}
	return info, os.Rename(f.Name(), file)
}
