// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package seal removes machine-specific state so that a disk can be used as an image: the SSH host keys, machine ID,
// random seed and journal, and the authorized keys of the users who prepared the machine. It removes only those keys
// and what the machine regenerates at its next boot. It refuses to seal a machine that is a node.
//
//	holdfast image seal ─▶ Seal(root, users)
package seal

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// own lists the patterns, relative to the root, of files that a machine regenerates.
var own = []string{
	"etc/ssh/ssh_host_*",
	"var/lib/dbus/machine-id",
	"var/lib/systemd/random-seed",
	"var/lib/systemd/credential.secret",
	"var/log/journal/*",
	"var/lib/dhcp/*.leases",
	"run/holdfast-image",
	"var/lib/holdfast-image",
}

// machineID is truncated, as machine-id(5) prescribes for images. systemd fills it at first boot.
const machineID = "etc/machine-id"

// nodes lists the files that mark a machine as a node.
var nodes = []string{"var/lib/holdfast/node.json", "var/lib/holdfast/spec.json", "etc/systemd/system/holdfast-agent.service"}

// errNode is the reason for refusing a node, whose image would duplicate its identity.
var errNode = errors.New("this machine is a node")

// Seal removes machine-specific state from the file system at root, and the authorized keys in homes, which are
// relative to root. It returns the sorted paths that it removed. It is idempotent. The caller must sync to make the
// changes durable.
func Seal(root string, homes []string) ([]string, error) {
	at, err := os.OpenRoot(root)
	if err != nil {
		return nil, err
	}
	defer func() { _ = at.Close() }() // only used for path resolution
	for _, name := range nodes {
		if _, err := at.Lstat(name); err == nil {
			return nil, &problem.Cause{What: "the machine was not sealed", Why: fmt.Sprintf("%v: /%s exists", errNode, name),
				Next: "Create images from machines that have never been nodes; holdfast agent remove removes a node."}
		} else if !errors.Is(err, fs.ErrNotExist) {
			return nil, fmt.Errorf("checking that the machine is not a node: %w", err)
		}
	}
	patterns := slices.Clone(own)
	for _, home := range homes {
		patterns = append(patterns, path.Join(strings.Trim(filepath.Clean(home), "/"), ".ssh/authorized_keys"))
	}
	var removed []string
	var failed []error
	for _, pattern := range patterns {
		found, err := fs.Glob(at.FS(), pattern)
		failed = append(failed, err)
		for _, name := range found {
			if err := at.RemoveAll(name); err != nil {
				failed = append(failed, err)
				continue
			}
			removed = append(removed, "/"+name)
		}
	}
	if fi, err := at.Stat(machineID); err == nil && fi.Size() > 0 {
		if err := at.WriteFile(machineID, nil, fi.Mode().Perm()); err != nil {
			failed = append(failed, err)
		} else {
			removed = append(removed, "/"+machineID)
		}
	}
	slices.Sort(removed)
	return removed, errors.Join(failed...)
}
