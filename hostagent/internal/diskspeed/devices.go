// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package diskspeed

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/blockdev"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/mountinfo"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/store"
)

// ownDisks returns the directories to compare: those of the stores with a dedicated disk, and the side directory. It
// returns nothing unless the side directory has a dedicated disk too.
func ownDisks(spec *agentapi.Spec) (data []string, side string) {
	if spec.SideDisk == nil || spec.SideDisk.Device == "" && spec.SideDisk.Disk == nil {
		return nil, ""
	}
	for _, st := range spec.Stores {
		if st.Device != "" || st.Disk != nil {
			data = append(data, st.Path)
		}
	}
	return data, spec.SideDisk.Path
}

// ownDevices identifies the devices of the directories. It omits stores that are on the side disk's device.
func (m *Meter) ownDevices(ctx context.Context, data []string, side string) ([]rated, rated, error) {
	type answer struct {
		data []rated
		side rated
	}
	ctx, cancel := context.WithTimeout(ctx, identifyDevicesTimeout)
	defer cancel()
	found := make(chan answer, 1) // avoids a data race with a result that arrives after the timeout
	err := m.disks.Do("the devices of the stores", identifyDevicesTimeout, func() error {
		devices, err := blockdev.Discover(ctx, blockdev.Host())
		if err != nil {
			return err
		}
		got := answer{}
		beside, s, err := deviceOf(devices, side)
		if err != nil {
			return err
		}
		got.side = rated{side, s}
		for _, path := range data {
			number, d, err := deviceOf(devices, path)
			if err != nil {
				return err
			}
			if number != beside {
				got.data = append(got.data, rated{path, d})
			}
		}
		found <- got
		return nil
	})
	if err != nil {
		return nil, rated{}, err
	}
	got := <-found
	return got.data, got.side, nil
}

// deviceOf returns the number and identity of the device that holds path.
func deviceOf(devices []blockdev.Device, path string) (string, deviceID, error) {
	m, err := mountinfo.MountOf(path)
	if err != nil {
		return "", deviceID{}, err
	}
	for _, d := range devices {
		if d.Major == m.Major && d.Minor == m.Minor {
			return m.MajMin(), deviceID{UUID: d.UUID, Name: d.KName, Bytes: d.Size}, nil
		}
	}
	return "", deviceID{}, fmt.Errorf("%s is on %s (%s), which is not a known block device", path, m.MajMin(), m.FSType)
}

// engineUses reports whether any engine, supervised or not, has one of the stores open. It returns true if that cannot
// be determined.
func (m *Meter) engineUses(stores []string) bool {
	err := m.disks.Do("the locks of the stores", readLocksTimeout, func() error {
		for _, dir := range stores {
			held, err := locked(filepath.Join(dir, store.LockName))
			if err != nil {
				return err
			}
			if held {
				return errInUse
			}
		}
		return nil
	})
	if err != nil && !errors.Is(err, errInUse) {
		m.log.Warn("cannot determine whether an engine is running; the disks are not measured", "error", err)
	}
	return err != nil
}

var errInUse = errors.New("an engine has the store open")

// locked reports whether any process holds a flock on the file. It does not try to take the lock, because that could
// make a starting engine fail.
func locked(path string) (bool, error) {
	var st unix.Stat_t
	if err := unix.Stat(path, &st); errors.Is(err, os.ErrNotExist) {
		return false, nil
	} else if err != nil {
		return false, fmt.Errorf("%s: %w", path, err)
	}
	f, err := os.Open("/proc/locks")
	if err != nil {
		return false, err
	}
	defer func() { _ = f.Close() }() // read only
	return heldIn(f, st.Dev, st.Ino)
}

// heldIn searches for a file in a lock table in the format of /proc/locks:
//
//	2: FLOCK  ADVISORY  WRITE 1417 fe:01:262405 0 EOF
func heldIn(table io.Reader, dev, ino uint64) (bool, error) {
	want := fmt.Sprintf("%02x:%02x:%d", unix.Major(dev), unix.Minor(dev), ino)
	s := bufio.NewScanner(table)
	for s.Scan() {
		words := strings.Fields(s.Text())
		if len(words) >= 6 && words[1] == "FLOCK" && words[5] == want {
			return true, nil
		}
	}
	return false, s.Err()
}
