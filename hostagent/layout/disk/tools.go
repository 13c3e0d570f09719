// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package disk

import (
	"errors"
	"slices"
)

// packages names the package that creates and grows each file system, on Debian and most other distributions. Cloud
// images often lack xfsprogs.
var packages = map[string]string{Ext4: "e2fsprogs", XFS: "xfsprogs"}

// tools refuses steps that create a file system whose mkfs is not installed. find is exec.LookPath.
func tools(steps []Step, find func(string) (string, error)) error {
	var all []error
	var asked []string
	for _, s := range steps {
		if s.Do != MakeFS || slices.Contains(asked, s.FSType) {
			continue
		}
		asked = append(asked, s.FSType)
		if _, err := find(mkfs[s.FSType]); err != nil {
			all = append(all, &Refusal{Field: s.Field + ".fstype", Device: s.Device, Want: s.FSType, Found: "no " + mkfs[s.FSType] + " on this machine",
				Next: "Install the package " + packages[s.FSType] + " with a provisioning step or in the image, or use another file system. Nothing was written."})
		}
	}
	return errors.Join(all...)
}
