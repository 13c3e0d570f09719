// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package scratch

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/mountinfo"
)

// wipeAttempts bounds Wipe against a program that never stops creating files.
const wipeAttempts = 1000

// Wipe removes a directory that running programs write to. Mount points stay, empty, and so do their parents.
//
// A single `rm -rf` is not enough: it leaves every directory in which a file was created after it was listed.
func Wipe(dir string) error {
	mounts, err := mountinfo.Read()
	if err != nil {
		return err
	}
	for range wipeAttempts {
		_ = os.RemoveAll(dir) // fails for mount points; the walk decides
		err = filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
			if path == dir && errors.Is(err, fs.ErrNotExist) {
				return nil
			}
			if err == nil && !slices.ContainsFunc(mounts, func(m mountinfo.Mount) bool { return strings.HasPrefix(m.Point+"/", path+"/") }) {
				err = fmt.Errorf("%s was not removed", path)
			}
			return err
		})
		if err == nil {
			return nil
		}
	}
	return err
}
