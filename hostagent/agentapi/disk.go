// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agentapi

import (
	"fmt"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// Disk is a disk that the agent finds among the node's devices, formats if it is blank, and mounts. A disk that is not
// blank is formatted only if Wipe names its content. Package hostagent/layout/disk documents the rules.
type Disk struct {
	Match DiskMatch `json:"match"`
	// FileSystem is ext4 or xfs.
	FileSystem string `json:"filesystem"`
	// Mount is the mount point. The store or side directory must be inside it.
	Mount string `json:"mount"`
	// MinSizeBytes is the minimum size of the device, or 0 for no minimum.
	MinSizeBytes int64 `json:"min_size_bytes,omitempty"`
	// Wipe identifies existing content that the agent may destroy to create the file system. If it is nil, nothing is
	// destroyed.
	Wipe *DiskContent `json:"wipe,omitempty"`
	// Made indicates that this machine, or one that it replaces, has already created the file system. A blank device is
	// then the wrong disk, and is rejected.
	Made bool `json:"made,omitempty"`
	// LocalSSD indicates that the device is a local SSD, which is blank after a machine stop. The agent then recreates
	// the store automatically, and the server rejoins as a new member. Other kinds of device are rejected.
	LocalSSD bool `json:"local_ssd,omitempty"`
	// AllowEphemeral allows the agent to format a device that the cloud erases when the machine stops, such as an EC2
	// instance store volume. A file system that already exists on such a device is used in any case.
	AllowEphemeral bool `json:"allow_ephemeral,omitempty"`
}

// DiskMatch selects a device. Exactly one device must match all the fields that are set. The zero value selects the
// disk that already has the file system or, failing that, the only blank disk of at least MinSizeBytes that no other
// disk of the spec selects.
type DiskMatch struct {
	Name   string `json:"name,omitempty"` // the kernel's name, or its path in /dev
	Serial string `json:"serial,omitempty"`
	WWN    string `json:"wwn,omitempty"`
	ByID   string `json:"by_id,omitempty"` // a link in /dev/disk/by-id
	// SizeBytes is the exact size.
	SizeBytes int64 `json:"size_bytes,omitempty"`
	// Link is the path of any link to the device, such as /dev/disk/azure/scsi1/lun0.
	Link string `json:"link,omitempty"`
	// EBSVolumeID is the ID of an Amazon EBS volume, such as vol-0123456789abcdef0.
	EBSVolumeID string `json:"ebs_volume_id,omitempty"`
	// AzureLUN is the LUN of an Azure data disk. It is a decimal string, because LUN 0 exists and matches are comparable.
	AzureLUN string `json:"azure_lun,omitempty"`
}

// DiskContent identifies a file system, or another signature that blkid reports, by type and UUID.
type DiskContent struct {
	Type string `json:"type"`
	UUID string `json:"uuid"`
}

// FileSystems lists the supported file systems.
var FileSystems = []string{"ext4", "xfs"}

// minFileSystem is the smallest device size that mkfs accepts, in bytes.
const minFileSystem = 300 << 20

// checkDisks validates the disks of the stores and the side disk.
func (s *Spec) checkDisks() *problem.Cause {
	mounts := map[string]string{}
	check := func(field, path, device string, d *Disk) *problem.Cause {
		if d == nil {
			return nil
		}
		if device != "" {
			return bad(field+".device", device, "cannot be combined with disk, which selects the device", "Omit device.")
		}
		field += ".disk"
		switch {
		case !slices.Contains(FileSystems, d.FileSystem):
			return oneOf(field+".filesystem", d.FileSystem, FileSystems)
		case !options.IsCleanPath(d.Mount):
			return bad(field+".mount", d.Mount, "not a clean absolute path", "Use an absolute path.")
		case !within(path, d.Mount):
			return bad(field+".mount", d.Mount, "the directory "+path+" is not inside it", "Mount the disk at a parent directory.")
		case d.MinSizeBytes < 0 || d.MinSizeBytes > 0 && d.MinSizeBytes < minFileSystem:
			return bad(field+".min_size_bytes", d.MinSizeBytes, fmt.Sprintf("below %d", minFileSystem), "Specify a larger size, or omit it.")
		case d.Match.SizeBytes < 0:
			return bad(field+".match.size_bytes", d.Match.SizeBytes, "negative", "Specify the exact size in bytes, or omit it.")
		case d.Wipe != nil && (d.Wipe.Type == "" || d.Wipe.UUID == ""):
			return bad(field+".wipe", strings.TrimSpace(d.Wipe.Type+" "+d.Wipe.UUID), "not a type and a UUID", "Specify the file system to destroy as blkid reports it, or omit it.")
		}
		if other, ok := mounts[d.Mount]; ok {
			return bad(field+".mount", d.Mount, "the same as "+other+".mount", "Give each disk its own mount point.")
		}
		mounts[d.Mount] = field
		return nil
	}
	for i, st := range s.Stores {
		if e := check(fmt.Sprintf("stores.%d", i), st.Path, st.Device, st.Disk); e != nil {
			return e
		}
	}
	if s.SideDisk != nil {
		if d := s.SideDisk.Disk; d != nil && d.LocalSSD {
			return bad("side_disk.disk.local_ssd", true, "a side disk may hold the only copy of some writes, and a local SSD is erased when the machine stops", "Use another disk.")
		}
		return check("side_disk", s.SideDisk.Path, s.SideDisk.Device, s.SideDisk.Disk)
	}
	return nil
}
