// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package failover

import (
	"fmt"
	"path/filepath"
	"strings"
)

// ValidateSide returns ErrSidePath if side and dir are equal or one contains the other. It compares only the paths, so
// it can be called before anything is mounted. It does not detect two directories on the same disk.
func ValidateSide(dir, side string) error {
	dir, side = filepath.Clean(dir), filepath.Clean(side)
	how := ""
	switch {
	case dir == side:
		how = "is"
	case within(side, dir):
		how = "is inside"
	case within(dir, side):
		how = "contains"
	default:
		return nil
	}
	return fmt.Errorf("%w: the side directory %s %s the store's directory %s, and would stall with it: use a directory on another disk", ErrSidePath, side, how, dir)
}

// within reports whether path is dir or below it.
func within(path, dir string) bool {
	rel, err := filepath.Rel(dir, path)
	return err == nil && rel != ".." && !strings.HasPrefix(rel, ".."+string(filepath.Separator))
}
