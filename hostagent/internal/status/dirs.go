// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package status

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/mountinfo"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/store"
)

// Contents returns the ID and log backend of the store in a directory. It may block on the disk.
type Contents func(path string) (storeID, backend string, err error)

// Dirs observes directories. Safe for concurrent use.
type Dirs struct {
	Contents Contents
	// Bound is the timeout for one call of Look, which inspects all directories concurrently.
	Bound time.Duration

	work Bounded
	mu   struct {
		sync.Mutex
		last map[string]agentapi.StoreStatus // the last successful observation
	}
}

// Look returns the status of each directory, in order. For a directory that cannot be inspected, it returns an error
// and the last known status.
func (d *Dirs) Look(paths []string) ([]agentapi.StoreStatus, []error) {
	mounts, merr := mountinfo.Read()
	out, errs := make([]agentapi.StoreStatus, len(paths)), make([]error, len(paths))
	var wg sync.WaitGroup
	for i, path := range paths {
		wg.Go(func() { out[i], errs[i] = d.look(mounts, path) })
	}
	wg.Wait()
	if len(mounts) == 0 && merr != nil {
		return out, slices.Concat(errs, []error{fmt.Errorf("read the mount table: %w", merr)})
	}
	return out, errs
}

func (d *Dirs) look(mounts mountinfo.Table, path string) (agentapi.StoreStatus, error) {
	fresh := make(chan agentapi.StoreStatus, 1) // buffered, because the caller may have timed out
	err := d.work.Do(path, d.Bound, func() error {
		st, err := d.read(mounts, path)
		if err == nil {
			d.mu.Lock()
			if d.mu.last == nil {
				d.mu.last = map[string]agentapi.StoreStatus{}
			}
			d.mu.last[path] = st
			d.mu.Unlock()
			fresh <- st
		}
		return err
	})
	if err == nil {
		return <-fresh, nil
	}
	d.mu.Lock()
	st, ok := d.mu.last[path]
	d.mu.Unlock()
	if !ok {
		st = agentapi.StoreStatus{Path: path}
		locate(&st, mounts, path)
	}
	return st, err
}

// locate fills in the fields that come from the mount table, without touching the disk.
func locate(st *agentapi.StoreStatus, mounts mountinfo.Table, path string) {
	if m, ok := mounts.Of(path); ok {
		st.Mountpoint, st.Device, st.MajMin, st.FSType = m.Point, m.Device(), m.MajMin(), m.FSType
	}
}

func (d *Dirs) read(mounts mountinfo.Table, path string) (agentapi.StoreStatus, error) {
	st := agentapi.StoreStatus{Path: path}
	resolved, err := filepath.EvalSymlinks(path)
	if err != nil {
		if errors.Is(err, os.ErrNotExist) {
			err = fmt.Errorf("%s does not exist: %w", path, os.ErrNotExist)
		}
		return st, err
	}
	locate(&st, mounts, resolved)
	var fs unix.Statfs_t
	if err := unix.Statfs(resolved, &fs); err != nil {
		return st, fmt.Errorf("statfs %s: %w", resolved, err)
	}
	// Free space excludes the blocks reserved for root, which the engine cannot use.
	st.SizeBytes, st.FreeBytes = int64(fs.Blocks)*fs.Frsize, int64(fs.Bavail)*fs.Frsize
	st.ReadSeconds = int64(store.ReadTime(resolved).Seconds())
	if id, err := store.Read(resolved); err == nil { // Contents reports an error
		st.Level = id.Level
	}
	if d.Contents != nil {
		if st.ID, st.Backend, err = d.Contents(resolved); err != nil {
			return st, err
		}
	}
	return st, nil
}
