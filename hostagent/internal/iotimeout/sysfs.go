// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package iotimeout

import (
	"io/fs"
	"path"
	"strconv"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/lazyregexp"
)

const driverNVMe = "nvme"

// A Disk is a local NVMe namespace or a SCSI disk.
type Disk struct {
	Name       string        // "nvme0n2", "sdb"
	Controller string        // "nvme0", or the SCSI host adapter: "host2"
	Driver     string        // "nvme", or that of the host adapter
	Model      string        // as udev matches it
	Timeout    time.Duration // 0 if it is unknown
}

var (
	// The end of a disk's path in sysfs. The first group is its controller.
	nvmePath = lazyregexp.New(`/nvme/(nvme\d+)/[^/]+$`)
	scsiPath = lazyregexp.New(`/(host\d+)/.+/block/[^/]+$`)
	// redundantLevel matches the md arrays that continue without a disk.
	redundantLevel = lazyregexp.New(`^raid[1-9]`)
)

// Disks returns the disks below the block device with a number such as "259:1", through partitions and stacked devices.
// sys is /sys. It omits what it cannot read.
func Disks(sys fs.FS, number string) []Disk {
	target, err := fs.ReadLink(sys, path.Join("dev/block", number))
	if err != nil {
		return nil
	}
	dir := path.Join("dev/block", target)
	if attribute(sys, dir, "partition") != "" {
		dir = path.Dir(dir)
	}
	if strings.HasPrefix(attribute(sys, dir, "dm/uuid"), "mpath-") || redundantLevel.MatchString(attribute(sys, dir, "md/level")) {
		return nil
	}
	if d, ok := readDisk(sys, dir); ok {
		return []Disk{d}
	}
	var all []Disk
	below, _ := fs.ReadDir(sys, path.Join(dir, "slaves")) // only stacked devices have any
	for _, entry := range below {
		all = append(all, Disks(sys, attribute(sys, dir, path.Join("slaves", entry.Name(), "dev")))...)
	}
	return all
}

// readDisk returns false for any other kind of device.
func readDisk(sys fs.FS, dir string) (Disk, bool) {
	d := Disk{Name: path.Base(dir)}
	nvme, scsi := nvmePath.FindStringSubmatch(dir), scsiPath.FindStringSubmatch(dir)
	switch {
	case nvme != nil && attribute(sys, dir, "device/transport") == "pcie":
		d.Controller, d.Driver = nvme[1], driverNVMe
	case scsi != nil:
		d.Controller, d.Driver = scsi[1], attribute(sys, "class/scsi_host/"+scsi[1], "proc_name")
	default:
		return Disk{}, false
	}
	d.Model = attribute(sys, dir, "device/model")
	milliseconds, _ := strconv.ParseUint(attribute(sys, dir, "queue/io_timeout"), 10, 32) // 0 if it is missing
	d.Timeout = time.Duration(milliseconds) * time.Millisecond
	return d, true
}

// attribute returns "" if the kernel lacks the attribute or the device has disappeared. Like udev, it keeps leading spaces.
func attribute(sys fs.FS, dir, name string) string {
	text, err := fs.ReadFile(sys, path.Join(dir, name))
	if err != nil {
		return ""
	}
	return strings.TrimRight(string(text), " \t\n")
}
