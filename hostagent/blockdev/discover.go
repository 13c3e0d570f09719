// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package blockdev

import (
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"sync"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/clouddisk"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/mountinfo"
)

const (
	majorRAM  = 1
	majorLoop = 7
	// maxConcurrentQueries is the number of devices that are queried concurrently.
	maxConcurrentQueries = 8
)

// Discover returns the devices that lsblk shows, in lsblk's order. It omits RAM disks, the hidden paths of multipath
// devices, and loop devices without a backing file. It fails only if /sys/block cannot be read or ctx is done.
// Attributes that cannot be read are left empty.
func Discover(ctx context.Context, roots Roots) ([]Device, error) {
	entries, err := fs.ReadDir(roots.Sys, "block")
	if err != nil {
		return nil, fmt.Errorf("listing block devices: %w", err)
	}
	dmi := node{sys: roots.Sys, dir: "class/dmi/id"}
	s := &scan{roots: roots, links: diskLinks(roots.Dev), assetTag: dmi.text("chassis_asset_tag"), biosVersion: dmi.text("bios_version")}
	for _, e := range entries {
		s.disk(e.Name())
	}
	slices.SortStableFunc(s.devices, func(a, b Device) int { return cmp.Compare(a.number(), b.number()) })
	inheritEphemeral(s.devices)
	s.mounts()
	s.queryDisks(ctx)
	if err := ctx.Err(); err != nil {
		return nil, fmt.Errorf("listing block devices: %w", err)
	}
	return s.devices, nil
}

// A scan holds the state of one call of Discover.
type scan struct {
	roots       Roots
	links       map[string][]string // by kernel name: links in /dev
	assetTag    string
	biosVersion string
	devices     []Device
}

// disk reads a device of /sys/block and its partitions.
func (s *scan) disk(name string) {
	n := node{sys: s.roots.Sys, dir: path.Join("block", name), disk: path.Join("block", name)}
	if skipped(n) {
		return
	}
	d, ok := s.device(n, name)
	if !ok {
		return
	}
	d.Parents = n.devices("slaves")
	d.Type = kind(kindFacts{name: name, dmUUID: n.text("dm/uuid"), mdLevel: n.text("md/level"), scsiType: n.text("device/type")})
	d.Removable = n.flag("removable")
	d.Transport = n.transport(name)
	d.BackingFile = n.text("loop/backing_file")
	if stacked := len(d.Parents) > 0; stacked {
		d.Model, d.Serial = "", ""
	} else {
		d.Model = cmp.Or(d.Model, n.text("device/model"))
		d.Serial = cmp.Or(d.Serial, n.text("device/serial"), n.text("serial"))
		d.WWN = cmp.Or(d.WWN, wwn(cmp.Or(n.text("wwid"), n.text("device/wwid"))))
		d.Vendor = n.text("device/vendor")
		d.Revision = n.text("device/rev")
	}
	g := googleFacts{byID: d.ByID, name: name, vendor: d.Vendor, model: d.Model, serialShort: d.short}
	if d.Vendor == googleVendor {
		g.designators = []byte(n.raw("device/vpd_pg83"))
	}
	d.DiskName = googleName(g)
	id := clouddisk.Identify(clouddisk.Disk{Vendor: d.Vendor, Model: d.Model, Serial: d.Serial, Links: d.Links,
		DevPath: n.devPath(), Namespace: n.number("nsid"), AssetTag: s.assetTag})
	d.EBSVolumeID, d.AzureLUN, d.Ephemeral = id.EBSVolumeID, id.AzureLUN, id.Ephemeral
	d.MayBeEphemeral = clouddisk.MayBeInstanceStore(name, s.biosVersion)
	d.Partitions = n.partitions()
	slot := len(s.devices)
	s.devices = append(s.devices, d)
	kept := d.Partitions[:0]
	for _, part := range d.Partitions {
		if s.partition(n, d, part) {
			kept = append(kept, part)
		}
	}
	s.devices[slot].Partitions = kept
}

// skipped reports whether lsblk omits a device. It reads little, because a machine may have hundreds of unused loop devices.
func skipped(n node) bool {
	major, _, _ := n.devNumber()
	return major == majorRAM || major == majorLoop && n.number("size") == 0 && n.text("loop/backing_file") == ""
}

func (s *scan) partition(disk node, parent Device, name string) bool {
	n := node{sys: s.roots.Sys, dir: path.Join(disk.dir, name), disk: disk.dir}
	d, ok := s.device(n, name)
	if !ok {
		return false
	}
	d.Type = TypePart
	d.Parents = []string{parent.KName}
	d.Removable = parent.Removable
	d.Transport = n.transport(parent.KName)
	d.Start = n.number("start")
	d.Model, d.Serial = "", ""
	s.devices = append(s.devices, d)
	return true
}

// device reads the attributes that disks and partitions have in common. ok is false if the device is hidden or has
// disappeared.
func (s *scan) device(n node, name string) (d Device, ok bool) {
	major, minor, ok := n.devNumber()
	if !ok || n.flag("hidden") {
		return Device{}, false
	}
	kname := kernelName(name)
	d = Device{
		Name: kname, KName: kname, Path: "/dev/" + kname,
		Major: major, Minor: minor,
		Size:           n.number("size") * 512,
		ReadOnly:       n.flag("ro"),
		Rotational:     n.flag("queue/rotational"),
		Scheduler:      scheduler(n.text("queue/scheduler")),
		QueueDepth:     n.number("queue/nr_requests"),
		LogicalSector:  n.number("queue/logical_block_size"),
		PhysicalSector: n.number("queue/physical_block_size"),
		MinimumIO:      n.number("queue/minimum_io_size"),
		OptimalIO:      n.number("queue/optimal_io_size"),
		Holders:        n.devices("holders"),
	}
	if strings.HasPrefix(name, "dm-") {
		if d.Name = n.text("dm/name"); d.Name == "" {
			return Device{}, false // being removed
		}
		d.Path = "/dev/mapper/" + d.Name
	}
	links := slices.Clone(s.links[name])
	if data, err := fs.ReadFile(s.roots.Udev, "data/b"+d.MajMin()); err == nil {
		r := parseRecord(data)
		d.applyContent(r.properties)
		d.applyHardware(r.properties)
		d.known = true
		links = append(links, r.links...)
	}
	d.Links = within(links, "")
	d.ByID = within(links, "disk/by-id/")
	d.ByPath = within(links, "disk/by-path/")
	return d, true
}

// within returns the links in dir as sorted, deduplicated absolute paths.
func within(links []string, dir string) []string {
	var in []string
	for _, l := range links {
		if strings.HasPrefix(l, dir) {
			in = append(in, "/dev/"+l)
		}
	}
	slices.Sort(in)
	return slices.Compact(in)
}

// diskLinks returns the links in /dev and below /dev/disk, keyed by the kernel name of their target.
func diskLinks(dev fs.FS) map[string][]string {
	links := map[string][]string{}
	var read func(dir string, descend bool)
	read = func(dir string, descend bool) {
		entries, _ := fs.ReadDir(dev, dir) // /dev/disk is missing without udev
		for _, e := range entries {
			link := path.Join(dir, e.Name())
			if e.IsDir() && descend {
				read(link, true)
			} else if e.Type()&fs.ModeSymlink == 0 {
				continue
			} else if target, err := fs.ReadLink(dev, link); err == nil {
				name := path.Base(target)
				links[name] = append(links[name], link)
			}
		}
	}
	read(".", false)
	read("disk", true)
	return links
}

// applyContent sets the file system and partition attributes from the properties of udev or blkid.
func (d *Device) applyContent(p Properties) {
	d.FSType, d.Label, d.UUID = p.Signature()
	d.FSVersion = p["ID_FS_VERSION"]
	d.PartTableType = p["ID_PART_TABLE_TYPE"]
	d.PartTableUUID = p["ID_PART_TABLE_UUID"]
	d.PartType = p["ID_PART_ENTRY_TYPE"]
	d.PartUUID = p["ID_PART_ENTRY_UUID"]
	d.PartLabel = p.decoded("ID_PART_ENTRY_NAME")
	d.PartFlags = p["ID_PART_ENTRY_FLAGS"]
}

// applyHardware sets the hardware attributes from udev's properties.
func (d *Device) applyHardware(p Properties) {
	d.WWN = p.first("ID_WWN_WITH_EXTENSION", "ID_WWN")
	d.short = p["ID_SERIAL_SHORT"]
	d.Serial = p.first("SCSI_IDENT_SERIAL", "ID_SCSI_SERIAL", "ID_SERIAL_SHORT", "ID_SERIAL")
	d.Model = cmp.Or(strings.Join(strings.Fields(p.decoded("ID_MODEL_ENC")), " "), p["ID_MODEL"])
}

// mounts fills in the mount points of the devices, including Swap.
func (s *scan) mounts() {
	data, err := fs.ReadFile(s.roots.Proc, "self/mountinfo")
	if err != nil {
		data = nil // without a mount table, no mounts are reported
	}
	table, _ := mountinfo.Parse(data) // malformed lines are skipped
	data, err = fs.ReadFile(s.roots.Proc, "swaps")
	if err != nil {
		data = nil
	}
	swaps := parseSwaps(data)
	for i := range s.devices {
		d := &s.devices[i]
		for _, m := range slices.Backward(table) {
			if !d.isSourceOf(m) {
				continue
			}
			d.MountPoints = append(d.MountPoints, m.Point)
			d.FSType = cmp.Or(d.FSType, m.FSType)
			if top, ok := table.Of(m.Point); ok && top.ID == m.ID && d.visibleMount == "" {
				d.visibleMount = m.Point
			}
		}
		if len(d.MountPoints) == 0 && (slices.Contains(swaps, d.Path) || slices.Contains(swaps, "/dev/"+d.KName)) {
			d.MountPoints = []string{Swap}
		}
	}
}

// isSourceOf reports whether m is a mount of this device. It compares device numbers, or the source path if the file
// system has a synthetic number (btrfs: 0:45).
func (d *Device) isSourceOf(m mountinfo.Mount) bool {
	if m.Major == d.Major && m.Minor == d.Minor {
		return true
	}
	return m.Major == 0 && (m.Source == d.Path || m.Source == "/dev/"+d.KName)
}

// parseSwaps returns the first column of /proc/swaps, without the heading.
func parseSwaps(data []byte) []string {
	var files []string
	for i, line := range strings.Split(string(data), "\n") {
		if fields := strings.Fields(line); i > 0 && len(fields) > 0 {
			files = append(files, mountinfo.Unescape(fields[0]))
		}
	}
	return files
}

// queryDisks fills in the attributes that require disk I/O, querying several devices concurrently. An unresponsive device
// keeps the attributes from sysfs.
func (s *scan) queryDisks(ctx context.Context) {
	var wg sync.WaitGroup
	slots := make(chan struct{}, maxConcurrentQueries) // one token per query in flight
	for i := range s.devices {
		d := &s.devices[i]
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			if s.roots.Probe != nil && !d.known && d.Size > 0 && d.Type != TypeROM {
				mounted := d.FSType
				if p, err := s.roots.Probe(ctx, d.Path); err == nil {
					d.applyContent(p)
				}
				d.FSType = cmp.Or(d.FSType, mounted)
			}
			if s.roots.Identify != nil && d.DiskName == "" && d.Model == googlePersistent && d.Type == TypeDisk {
				if b, err := s.roots.Identify(ctx, d.Path); err == nil {
					d.DiskName = namespaceName(b)
				}
			}
			if s.roots.Usage != nil && d.visibleMount != "" {
				if u, err := s.roots.Usage(ctx, d.visibleMount); err == nil {
					d.Usage = &u
				}
			}
		})
	}
	wg.Wait()
}

// Roots are the sources that Discover reads. Tests substitute captured trees.
type Roots struct {
	Sys  fs.FS // /sys
	Proc fs.FS // /proc
	Udev fs.FS // /run/udev
	Dev  fs.FS // /dev; only links are read

	// Probe reads the signatures on a device. If it is nil, devices are not probed.
	Probe func(ctx context.Context, path string) (Properties, error)
	// Identify returns the Identify Namespace data of a Compute Engine NVMe disk. It may be nil.
	Identify func(ctx context.Context, path string) ([]byte, error)
	// Usage returns the space usage of the file system at a mount point. It may be nil.
	Usage func(ctx context.Context, mountPoint string) (Usage, error)
}

// Host returns the roots of this machine. Callers that discover repeatedly should reuse the value, because it tracks
// blocked queries and does not send another query to the same device.
func Host() Roots {
	return Roots{
		Sys:      os.DirFS("/sys"),
		Proc:     os.DirFS("/proc"),
		Udev:     os.DirFS("/run/udev"),
		Dev:      os.DirFS("/dev"),
		Probe:    newQuerier(blkid).query,
		Identify: newQuerier(identify).query,
		Usage:    newQuerier(statfs).query,
	}
}
