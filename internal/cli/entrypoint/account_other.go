// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build !linux

package entrypoint

import (
	"errors"
	"io/fs"
)

// The image exists only for Linux.

func (account) owns(fs.FileInfo) bool { return false }

func (account) become() error { return errors.ErrUnsupported }
