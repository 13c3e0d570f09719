// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package layout

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"uuid"

	"golang.org/x/sys/unix"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/mountinfo"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/store"
)

// Want is the desired state of a directory.
type Want struct {
	Field  string // its attribute in the spec, for errors
	Path   string
	Device string // the block device that it must be on, if set
	Mount  string // the mount point that it must be on, if set
	// Owner owns the directory and a store's files. If it is nil, ownership is not changed.
	Owner *Owner
	// Store is the expected identity of the store, or nil for the side disk. Its StoreID is the recorded ID, or empty
	// if no store has been recorded yet.
	Store *store.Identity
	// Recreate allows a new store to replace the recorded one if its directory is missing or empty. If Recreate is false, that
	// case is refused, and the field Otherwise holds the advice for the operator.
	Recreate  bool
	Otherwise string
}

// Owner is a user and a group.
type Owner struct{ UID, GID int }

// Found is the observed state of a directory.
type Found struct {
	Missing bool
	NotDir  bool
	// Mount is the device that holds the path, and Device is the device that the spec names, both as MAJ:MIN. DeviceErr
	// is set if Device could not be determined.
	Mount, Device string
	DeviceErr     error
	Point         string // the mount point that contains the path
	// Store is the identity in the directory. If it could not be read, StoreErr is set.
	Store    *store.Identity
	StoreErr error
}

// Step is the action that Decide chose.
type Step int

// Steps.
const (
	Use     Step = iota // the directory is already in the desired state
	Make                // create the directory, and the identity of a store
	Replace             // like Make, for a store that was lost
)

// Look observes the directory of w.
func Look(w Want) (Found, error) {
	var f Found
	fi, err := os.Stat(w.Path)
	switch {
	case errors.Is(err, os.ErrNotExist):
		f.Missing = true
	case err != nil:
		return f, err
	default:
		f.NotDir = !fi.IsDir()
	}
	m, err := mountinfo.MountOf(w.Path)
	if err != nil {
		return f, err
	}
	f.Mount, f.Point = m.MajMin(), m.Point
	if w.Device != "" {
		f.Device, f.DeviceErr = deviceNumber(w.Device)
	}
	if w.Store == nil || f.NotDir {
		return f, nil
	}
	id, err := store.Read(w.Path)
	if err == nil {
		f.Store = &id
	}
	f.StoreErr = err
	return f, nil
}

func deviceNumber(path string) (string, error) {
	var st unix.Stat_t
	if err := unix.Stat(path, &st); err != nil {
		return "", fmt.Errorf("%s: %w", path, err)
	}
	if st.Mode&unix.S_IFMT != unix.S_IFBLK {
		return "", fmt.Errorf("%s is not a block device", path)
	}
	return fmt.Sprintf("%d:%d", unix.Major(st.Rdev), unix.Minor(st.Rdev)), nil
}

// Decide compares the desired state with the observed state. A refusal is an *problem.Cause.
func Decide(w Want, f Found) (Step, error) {
	refuse := func(field, why, next string) (Step, error) {
		return Use, &problem.Cause{What: "the directory " + w.Path + " is refused", Why: why, Next: next, Field: w.Field + "." + field}
	}
	if w.Device != "" {
		if f.DeviceErr != nil {
			return refuse("device", fmt.Sprintf("the device %s cannot be inspected: %v", w.Device, f.DeviceErr), "Attach the disk, or correct the spec.")
		}
		if f.Device != f.Mount {
			return refuse("device", fmt.Sprintf("it is on device %s, not on %s (%s)", f.Mount, f.Device, w.Device),
				"Mount "+w.Device+" there; nothing was written to the underlying disk.")
		}
	}
	if w.Mount != "" && f.Point != w.Mount {
		return refuse("disk.mount", fmt.Sprintf("it is on the mount %s, not on %s, where nothing is mounted", f.Point, w.Mount),
			"The agent remounts it; nothing was written to the underlying disk.")
	}
	if f.NotDir {
		return refuse("path", "it is not a directory", "Specify another path.")
	}
	if w.Store == nil {
		if f.Missing {
			return Make, nil
		}
		return Use, nil
	}
	switch {
	case f.Store != nil:
		return Use, matches(w, *f.Store)
	case !errors.Is(f.StoreErr, store.ErrNoIdentity):
		next := "Specify an empty directory, or this store's own."
		if errors.Is(f.StoreErr, store.ErrCorrupt) {
			next = "Restore holdfast-store.json from a copy; do not create a new one next to an existing log."
		}
		return refuse("path", f.StoreErr.Error(), next)
	case w.Store.StoreID != "" && w.Recreate:
		return Replace, nil
	case w.Store.StoreID != "":
		return refuse("path", fmt.Sprintf("store %s was here, but is now missing or empty: its disk is not mounted, or was wiped", w.Store.StoreID), w.Otherwise)
	}
	return Make, nil
}

func matches(w Want, got store.Identity) error {
	id := w.Store.StoreID
	if got.Is(id) {
		id = ""
	}
	for _, f := range []struct{ name, got, want string }{
		{"cluster id", got.ClusterID, w.Store.ClusterID},
		{"cluster", got.Cluster, w.Store.Cluster},
		{"node", got.Node, w.Store.Node},
		{"node id", got.NodeID, w.Store.NodeID},
		{"store id", got.StoreID, id},
	} {
		if f.want != "" && f.got != f.want {
			return &problem.Cause{
				What:  "the directory " + w.Path + " is refused",
				Why:   fmt.Sprintf("the store has %s %q, but this node has %q", f.name, f.got, f.want),
				Next:  "Specify an empty directory, or this store's own. This step changed nothing.",
				Field: w.Field + ".path",
			}
		}
	}
	return nil
}

// Apply durably brings the directory of w to the desired state and returns the ID of its store, or "" for the side
// disk. It is idempotent.
func Apply(w Want) (string, error) {
	f, err := Look(w)
	if err != nil {
		return "", err
	}
	step, err := Decide(w, f)
	if err != nil {
		return "", err
	}
	id := ""
	if step != Use && w.Owner != nil {
		if err := makeParents(w.Path); err != nil {
			return "", err
		}
	}
	switch {
	case step == Use && w.Store == nil:
	case step == Use:
		id = f.Store.StoreID
	case w.Store == nil:
		err = makeDir(w.Path)
	default:
		made := *w.Store
		made.StoreID, made.Replaces = uuid.NewV4().String(), w.Store.StoreID
		id, err = made.StoreID, store.Create(w.Path, made)
	}
	if err == nil && w.Owner != nil {
		err = ensureOwner(w)
	}
	return id, err
}

// makeParents creates the parent directories of path, with a mode that lets the owner of path traverse them.
func makeParents(path string) error {
	parent := filepath.Dir(path)
	if err := os.MkdirAll(parent, 0o755); err != nil {
		return err
	}
	return vfs.OS{}.SyncDir(filepath.Dir(parent))
}

// sideName is the only directory that engines create in a side directory.
const sideName = "side"

// ensureOwner changes the owner of the directory of w if the directory, or a file that the engine opens first, has a different
// owner. This also repairs an earlier run that was interrupted after creating the directory. A store is changed
// recursively. A side directory may contain other users' files, so only the directory itself and the engines'
// subdirectory are changed.
func ensureOwner(w Want) error {
	root, err := os.OpenRoot(w.Path) // prevents symbolic links from escaping the directory
	if err != nil {
		return err
	}
	defer func() { _ = root.Close() }() // no buffered writes to lose
	names := []string{store.FileName, store.LockName, "."}
	if w.Store == nil {
		names = []string{sideName, "."}
	}
	foreign := false
	for _, name := range names {
		fi, err := root.Lstat(name)
		if errors.Is(err, os.ErrNotExist) {
			continue
		}
		if err != nil {
			return err
		}
		if owned(fi, *w.Owner) {
			continue
		}
		if w.Store == nil && name == sideName {
			if err := Give(root, sideName, *w.Owner); err != nil {
				return err
			}
		}
		foreign = true
	}
	switch {
	case !foreign:
		return nil
	case w.Store != nil:
		err = Give(root, ".", *w.Owner)
	default:
		err = errors.Join(root.Lchown(".", w.Owner.UID, w.Owner.GID), vfs.OS{}.SyncDir(w.Path))
	}
	return errors.Join(err, vfs.OS{}.SyncDir(filepath.Dir(w.Path)))
}

// makeDir creates a directory and syncs its parent.
func makeDir(path string) error {
	if err := os.MkdirAll(path, 0o700); err != nil {
		return err
	}
	return vfs.OS{}.SyncDir(filepath.Dir(path))
}
