// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package disk

import (
	"fmt"
	"strings"
)

// Do is the kind of a step.
type Do string

// The kinds of steps, in the order in which they run for a disk.
const (
	Wipe       Do = "wipe"        // remove one signature
	MakeFS     Do = "make"        // create the file system with the label HalfMade
	Label      Do = "label"       // set the final label, which marks the file system as complete
	MountPoint Do = "mount-point" // create the directory
	MountFS    Do = "mount"
	Remount    Do = "remount" // change the mount options
	Grow       Do = "grow"    // while it is mounted
	MakeDir    Do = "directory"
)

// Step is one action of a plan. An interrupted step is safe, because the next Look observes its effects and the new
// plan starts from them.
type Step struct {
	Do     Do     `json:"do"`
	Field  string `json:"field"`
	Device string `json:"device"`
	Number string `json:"maj:min"`

	Signature *Signature `json:"signature,omitempty"` // the signature to wipe
	FSType    string     `json:"fstype,omitempty"`
	UUID      string     `json:"uuid,omitempty"` // of the new file system
	Label     string     `json:"label,omitempty"`
	Mount     *Mount     `json:"mount,omitempty"`
	Path      string     `json:"path,omitempty"`
	Root      string     `json:"-"` // the mount point that Path is below
	Directory *Directory `json:"directory,omitempty"`
	From      uint64     `json:"from,omitempty"` // bytes before growing
	Size      uint64     `json:"size,omitempty"` // size of the device in bytes

	want Disk // for a mount, the disk whose store it must contain
}

// String describes the step for the operator.
func (s Step) String() string {
	switch s.Do {
	case Wipe:
		return fmt.Sprintf("destroy %s on %s", s.Signature, s.Device)
	case MakeFS:
		return fmt.Sprintf("create %s on %s (%s)", s.FSType, s.Device, bytesOf(s.Size))
	case Label:
		return fmt.Sprintf("label %s %q", s.Device, s.Label)
	case MountPoint:
		return "create the directory " + s.Path
	case MountFS:
		return fmt.Sprintf("mount %s on %s, options %s", s.Device, s.Mount.Where, strings.Join(s.Mount.Options, ","))
	case Remount:
		return fmt.Sprintf("remount %s on %s, options %s", s.Device, s.Mount.Where, strings.Join(s.Mount.Options, ","))
	case Grow:
		return fmt.Sprintf("grow the %s of %s from %s to %s", s.FSType, s.Device, bytesOf(s.From), bytesOf(s.Size))
	case MakeDir:
		return fmt.Sprintf("directory %s, owner %d:%d, mode %s", s.Path, s.Directory.UID, s.Directory.GID, s.Directory.Mode)
	}
	return string(s.Do)
}
