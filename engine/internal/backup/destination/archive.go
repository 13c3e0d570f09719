// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package destination

import (
	"context"
	"io"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/backup"
)

// SaveArchive atomically replaces a file with the archive that fill writes, after verify has read it back from the disk.
func SaveArchive(ctx context.Context, name string, verify func(io.Reader) (*backup.Meta, error), fill func(io.Writer) error) (m *backup.Meta, err error) {
	err = WriteFile(ctx, name, fill, func(r io.Reader) error {
		m, err = verify(r)
		return err
	})
	return m, err
}
