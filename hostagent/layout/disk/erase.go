// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package disk

import (
	"context"
	"errors"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/blockdev"
)

// Owned is a device that holds the file system of a disk in the spec.
type Owned struct {
	Device, Number string
	Signature      Signature
	// Mounts are the mount points of the device.
	Mounts []string
	// Proven reports that the file system certainly belongs to the disk. Either it contains only a store of the disk's
	// cluster and node, or the disk has no store and is identified by its unique label.
	Proven bool
	Beside []string // unexpected files outside the store
}

// Find returns the device that has a file system with the type and label of d, or nil if no device does. It returns a
// [*Refusal] if that file system contains a store of another cluster or node, or a store whose identity cannot be read.
// It does not write.
func Find(ctx context.Context, h Host, d Disk) (*Owned, error) {
	if err := (Spec{Disks: []Disk{d}}).Validate(); err != nil {
		return nil, err
	}
	m, err := Look(ctx, h.Roots, Spec{Disks: []Disk{d}})
	if err != nil {
		return nil, err
	}
	dev, c := owned(d, m)
	if dev == nil {
		return nil, nil
	}
	known := c
	known.Beside = nil // unexpected files prevent Erase, but not Find
	if err := sameStore(anyStore(d), dev.Path, known); err != nil {
		return nil, err
	}
	return &Owned{Device: dev.Path, Number: dev.MajMin(), Signature: c.Signature, Mounts: dev.MountPoints,
		Proven: d.Store == nil || c.Store != nil && len(c.Beside) == 0, Beside: c.Beside}, nil
}

// anyStore returns d without its store ID, so that any store of its cluster and node, or no store, is accepted.
func anyStore(d Disk) Disk {
	if d.Store != nil {
		id := *d.Store
		id.StoreID = ""
		d.Store = &id
	}
	return d
}

// owned returns the device that d matches, if it holds the file system of d.
func owned(d Disk, m Machine) (*blockdev.Device, Content) {
	chosen, err := choose(Spec{Disks: []Disk{d}}, m)
	if err != nil || chosen[0] == nil {
		return nil, Content{} // no match, or several blank devices
	}
	c := m.Content[chosen[0].KName]
	if c.Signature.Type != d.FSType || c.Signature.Label != d.Label {
		return nil, Content{}
	}
	return chosen[0], c
}

// Reason explains why a file system that is not Proven is kept.
func (o *Owned) Reason() string {
	if len(o.Beside) > 0 {
		return "it contains more than a store of the node: " + summarizeNames(o.Beside)
	}
	return "it contains no store, so its owner cannot be determined"
}

// Erase durably removes the signature of the file system of d, leaving the device blank, and reports whether it found
// one to remove. It does nothing unless the file system is proven to belong to d, and fails if the device is mounted.
// It is idempotent.
func Erase(ctx context.Context, h Host, d Disk) (erased bool, err error) {
	l, err := lock(ctx, h.StateDir)
	if err != nil {
		return false, err
	}
	defer func() { err = errors.Join(err, l.Close()) }()
	o, err := Find(ctx, h, d)
	if err != nil || o == nil || !o.Proven {
		return false, err
	}
	step := Step{Do: Wipe, Field: d.Field, Device: o.Device, Number: o.Number, Signature: &o.Signature}
	if h.Note != nil {
		h.Note(step)
	}
	return true, h.step(ctx, newSystem(h, l), step)
}
