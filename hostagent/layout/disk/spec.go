// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package disk

import (
	"cmp"
	"errors"
	"fmt"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/blockdev"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/store"
)

// Spec is the desired state of a node's disks.
type Spec struct {
	Disks []Disk `json:"disks"`
}

// Disk describes a file system that should exist and be mounted.
type Disk struct {
	// Field names the disk in errors, such as "stores.0" or "side_disk".
	Field string `json:"field"`
	Match Match  `json:"match"`
	// FSType is ext4 or xfs.
	FSType string `json:"fstype"`
	// Label must be unique among the machine's file systems.
	Label string `json:"label"`
	// Mount is the mount point. It is created if it is missing.
	Mount string `json:"mount"`
	// Options are mount options, nil for [DefaultOptions].
	Options []string `json:"options,omitempty"`
	// MinSize is the minimum size of the device in bytes, or 0 for no minimum.
	MinSize uint64 `json:"min_size,omitempty"`
	// Wipe allows the file system that WipeOnly specifies, and no other, to be destroyed.
	Wipe     bool       `json:"wipe,omitempty"`
	WipeOnly *Signature `json:"wipe_only,omitempty"`
	// Made records that the file system was created earlier, so that a blank device means that its store was lost.
	Made bool `json:"made,omitempty"`
	// LocalSSD refuses any device that is not a local SSD, because only local SSDs may be reformatted automatically.
	LocalSSD bool `json:"local_ssd,omitempty"`
	// AllowEphemeral allows a file system to be created on a disk that the cloud erases when the machine stops. LocalSSD
	// implies it. An existing file system on such a disk is used in any case.
	AllowEphemeral bool `json:"allow_ephemeral,omitempty"`
	// Recreate allows the file system of a lost store to be recreated if the device is blank or its file system is
	// incomplete. If Recreate is false, that case is refused, and the field Otherwise holds the advice for the operator.
	Recreate  bool   `json:"recreate,omitempty"`
	Otherwise string `json:"otherwise,omitempty"`
	// Directories are created below the mount point, in this order.
	Directories []Directory `json:"directories,omitempty"`
	// Store is the identity that the store in StoreDir must have, or nil for a disk without a store. Empty fields match
	// any value. A StoreID means that the store existed before, so that a blank device means that it was lost.
	Store    *store.Identity `json:"store,omitempty"`
	StoreDir string          `json:"store_dir,omitempty"`
}

// mayFormat reports whether the disk may be created on this kind of device.
func (d Disk) mayFormat(dev *blockdev.Device) bool {
	return dev.Ephemeral == "" || d.AllowEphemeral || d.LocalSSD
}

// Match selects a device. Exactly one device must satisfy all fields that are set.
type Match struct {
	// Name is the kernel's or the mapped name, or the path of either or of a link to the device.
	Name   string `json:"name,omitempty"`
	Serial string `json:"serial,omitempty"`
	WWN    string `json:"wwn,omitempty"`
	// ByID is a link in /dev/disk/by-id, with or without the directory.
	ByID string `json:"by_id,omitempty"`
	// Link is the absolute path of any link to the device.
	Link string `json:"link,omitempty"`
	// EBSVolumeID and AzureLUN are as in blockdev.Device.
	EBSVolumeID string `json:"ebs_volume_id,omitempty"`
	AzureLUN    string `json:"azure_lun,omitempty"`
	// Size is the exact size in bytes.
	Size uint64 `json:"size,omitempty"`
	// OnlyBlank selects the only blank disk of at least MinSize bytes. A disk that already holds the file system takes
	// precedence over blank ones. Only whole disks are considered, unless Type is set.
	OnlyBlank bool   `json:"only_blank,omitempty"`
	MinSize   uint64 `json:"min_size,omitempty"`
	// Type is lsblk's: disk, part, loop, lvm, raid1, …
	Type string `json:"type,omitempty"`
}

// Signature identifies the contents of a device, as reported by blkid.
type Signature struct {
	Type  string `json:"type,omitempty"`
	Label string `json:"label,omitempty"`
	UUID  string `json:"uuid,omitempty"`
}

func (s Signature) String() string {
	if s == (Signature{}) {
		return "no file system"
	}
	var b strings.Builder
	b.WriteString(s.Type)
	if s.Label != "" {
		fmt.Fprintf(&b, " labelled %q", s.Label)
	}
	if s.UUID != "" {
		b.WriteString(" with UUID " + s.UUID)
	}
	return b.String()
}

// Directory is the desired state of a directory.
type Directory struct {
	// Path is relative to the mount point; "." is the file system's root.
	Path string `json:"path"`
	UID  int    `json:"uid"`
	GID  int    `json:"gid"`
	Mode Mode   `json:"mode"`
}

// Mode is permission bits, "0700" in JSON.
type Mode uint32

func (m Mode) String() string { return fmt.Sprintf("%04o", uint32(m)) }

// MarshalText implements encoding.TextMarshaler.
func (m Mode) MarshalText() ([]byte, error) { return []byte(m.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (m *Mode) UnmarshalText(text []byte) error {
	v, err := strconv.ParseUint(string(text), 8, 32)
	if err != nil || v > 0o777 {
		return fmt.Errorf("mode %q: use octal permission bits, such as 0700", text)
	}
	*m = Mode(v)
	return nil
}

// File systems.
const (
	Ext4 = "ext4"
	XFS  = "xfs"
)

// HalfMade is the label of a file system whose creation has not completed.
const HalfMade = "hf-making"

const (
	mib = 1 << 20
	gib = 1 << 30
)

// limits holds the limits of mkfs for each file system type.
var limits = map[string]struct {
	label int    // maximum length in bytes
	size  uint64 // minimum device size
}{
	Ext4: {16, 16 * mib},
	XFS:  {12, 300 * mib},
}

// DefaultOptions returns mount options that suit a log. Reads cause no writes (noatime, which also covers directories),
// and executables and device files are disabled. The data mode and barriers keep their safe defaults. An ext4 with
// corrupt metadata becomes read-only.
func DefaultOptions(fstype string) []string {
	options := []string{"noatime", "nodev", "nosuid", "noexec"}
	if fstype == Ext4 {
		options = append(options, "errors=remount-ro")
	}
	return options
}

// Validate returns a [*Refusal] for each field that is invalid regardless of the machine.
func (s Spec) Validate() error {
	var errs []error
	names, labels := map[string]bool{}, map[string]bool{}
	var mounts []string
	for i, d := range s.Disks {
		if d.Field == "" {
			errs = append(errs, &Refusal{Field: fmt.Sprintf("disks.%d.field", i), Want: "a name", Found: "nothing", Next: "Correct the spec."})
			continue
		}
		if names[d.Field] {
			errs = append(errs, d.invalid("field", "a name that no other disk has", d.Field))
		}
		if labels[d.Label] {
			errs = append(errs, d.invalid("label", "a label that no other disk has", d.Label))
		}
		for _, m := range mounts {
			if inside(m, d.Mount) || inside(d.Mount, m) {
				errs = append(errs, d.invalid("mount", "a directory separate from "+m, d.Mount))
			}
		}
		names[d.Field], labels[d.Label] = true, true
		mounts = append(mounts, d.Mount)
		errs = append(errs, d.validate()...)
	}
	return errors.Join(errs...)
}

func (d Disk) invalid(field, want, found string) error {
	return &Refusal{Field: d.Field + "." + field, Want: want, Found: found, Next: "Correct the spec."}
}

func (d Disk) validate() (errs []error) {
	bad := func(field, want, found string) { errs = append(errs, d.invalid(field, want, found)) }
	limit, ok := limits[d.FSType]
	if !ok {
		bad("fstype", "ext4 or xfs", d.FSType)
	} else if d.Label == "" || len(d.Label) > limit.label {
		bad("label", fmt.Sprintf("1 to %d bytes for %s", limit.label, d.FSType), d.Label)
	}
	if d.Label == HalfMade || strings.ContainsFunc(d.Label, func(r rune) bool { return r <= ' ' || r == '/' || r == '\\' || r >= 0x7f }) {
		bad("label", "letters, digits and punctuation without spaces or slashes, other than "+HalfMade, d.Label)
	}
	if !filepath.IsAbs(d.Mount) || path.Clean(d.Mount) != d.Mount || d.Mount == "/" {
		bad("mount", "a clean absolute path other than /", d.Mount)
	}
	for _, o := range d.Options {
		if o == "" || strings.ContainsAny(o, ", \t\n") || o == "ro" || o == "noload" || o == "norecovery" {
			bad("options", "one option per element, and none that prevents writes", o)
		}
	}
	if m := d.Match; m == (Match{MinSize: m.MinSize, Type: m.Type}) {
		bad("match", "a name, serial, wwn, by_id, link, ebs_volume_id, azure_lun or size, or only_blank", "nothing")
	}
	if m := d.Match; m.MinSize > 0 && !m.OnlyBlank {
		bad("match.min_size", "only_blank as well; to set a minimum size for any device, use min_size of the disk", strconv.FormatUint(m.MinSize, 10))
	}
	if d.Wipe && (d.WipeOnly == nil || d.WipeOnly.Type == "" || d.WipeOnly.UUID == "") {
		bad("wipe_only", "the type and UUID of the file system that wipe may destroy", "nothing")
	}
	if !d.Wipe && d.WipeOnly != nil {
		bad("wipe", "true when wipe_only is set", "false")
	}
	for i, dir := range d.Directories {
		at := fmt.Sprintf("directories.%d.", i)
		if !filepath.IsLocal(dir.Path) || path.Clean(dir.Path) != dir.Path {
			bad(at+"path", "a clean path inside the mount point", dir.Path)
		}
		if dir.UID < 0 || dir.GID < 0 {
			bad(at+"uid", "numeric user and group IDs", fmt.Sprintf("%d:%d", dir.UID, dir.GID))
		}
		if dir.Mode&0o700 != 0o700 {
			bad(at+"mode", "full permissions for the owner", dir.Mode.String())
		}
	}
	if d.Store != nil && (d.StoreDir == "" || !slices.ContainsFunc(d.Directories, func(dir Directory) bool { return dir.Path == d.StoreDir })) {
		bad("store_dir", "one of the directories", d.StoreDir)
	}
	return errs
}

// otherwise returns the advice for the operator when a lost store may not be recreated.
func (d Disk) otherwise() string { return cmp.Or(d.Otherwise, "Attach the disk of that store.") }

func (d Disk) options() []string {
	if d.Options == nil {
		return DefaultOptions(d.FSType)
	}
	return d.Options
}

// inside reports whether path is dir or below it.
func inside(dir, path string) bool {
	return path == dir || strings.HasPrefix(path, strings.TrimSuffix(dir, "/")+"/")
}
