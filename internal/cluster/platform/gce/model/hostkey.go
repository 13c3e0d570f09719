// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import (
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/sshhost"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// MetaHostKeys is the metadata entry in which a machine's host keys are pinned: the instance's ID on the first line, and then
// one key per line. A principal that can write it can also grant root on the machine. The ID keeps the pin from applying to a
// machine that was created with a copy of the metadata, such as a replacement.
//
// The planner treats the entry as unmanaged metadata, so a missing pin is not drift.
const MetaHostKeys = "holdfast-host-keys"

// Pin returns the value of MetaHostKeys that pins keys to the instance.
func (i Instance) Pin(keys []string) string {
	return strconv.FormatUint(i.ID, 10) + "\n" + strings.Join(keys, "\n")
}

// PinnedKeys returns the host keys that are pinned to this instance, or nil.
func (i Instance) PinnedKeys() []string {
	id, keys, _ := strings.Cut(i.OtherMetadata[MetaHostKeys], "\n")
	if strings.TrimSpace(id) != strconv.FormatUint(i.ID, 10) {
		return nil
	}
	return UsableKeys(strings.Split(keys, "\n"))
}

// UsableKeys returns the lines that are host keys of a supported type, without surrounding white space.
func UsableKeys(lines []string) (keys []string) {
	for _, line := range lines {
		if sshhost.IsHostKey(line) {
			keys = append(keys, strings.TrimSpace(line))
		}
	}
	return keys
}

// AnnouncedKeys returns the host keys that ssh.AnnounceHostKeys has printed with the marker, or nil if the output is incomplete.
func AnnouncedKeys(output, marker string) []string {
	var lines []string
	for line := range strings.Lines(output) {
		switch rest, ok := strings.CutPrefix(strings.TrimSpace(line), marker+" "); {
		case ok && rest == "end":
			return UsableKeys(lines)
		case ok:
			lines = append(lines, rest)
		}
	}
	return nil
}

// ErrNewHostKeys is returned if a node with configured host keys needs a new machine.
var ErrNewHostKeys = errors.New("host_keys is set, but a new machine generates its own keys")

// CheckHostKeys returns an error for each node with configured host keys whose machine the plan creates.
func (c Config) CheckHostKeys(todo Plan) (all Problems) {
	for _, t := range slices.Concat(todo.Parallel, todo.Serial) {
		if len(c.Nodes[t.Node].HostKeys) > 0 && len(t.Only([]Verb{CreateInstance}).Stages) > 0 {
			all.Add(platform.NodeError{Node: t.Node, Err: &problem.Cause{What: "its new machine would be refused", Err: ErrNewHostKeys,
				Next: "Remove the node's host_keys. Keys that an earlier apply has pinned stay pinned until their machine is replaced."}})
		}
	}
	return all
}
