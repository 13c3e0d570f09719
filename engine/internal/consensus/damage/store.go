// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package damage

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/store"
)

// CheckStore returns an error if neither the partition in dir nor the identity of its store exists. The store was then
// unmounted or deleted, and any new file would start a second store, possibly on the disk below the mount point.
func CheckStore(dir string) error {
	root := filepath.Join(dir, "..", "..")
	for _, path := range []string{dir, filepath.Join(root, store.FileName)} {
		if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
			return nil
		}
	}
	return fmt.Errorf("the whole store %s is missing", root)
}
