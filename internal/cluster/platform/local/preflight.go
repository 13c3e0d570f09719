// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package local

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// minFree is the free space in bytes that each new node needs on the host's disk, for the first log segments, a journal
// and a snapshot. The images are sparse.
const minFree = 512 << 20

var (
	errSpace  = errors.New("not enough free space")
	errNoExec = errors.New("its file system is mounted noexec")
)

// Preflight implements platform.Platform.
func (l *Local) Preflight(_ context.Context, c platform.Cluster) error {
	rec, err := l.loadRecord()
	if err != nil {
		return err
	}
	if rec != nil && rec.Destroying {
		rec = nil // Ensure finishes the destruction first
	}
	if err := checkBinary(c.Binary); err != nil {
		return err
	}
	next, err := l.prepare(rec, c)
	if err != nil {
		return err
	}
	if next.Mode == modeRoot {
		for _, d := range append([]platform.Disk{c.SideDisk}, c.Stores...) {
			if _, err := tool("mkfs." + d.FileSystem); err != nil {
				return &problem.Cause{What: "disks of " + d.FileSystem + " cannot be created", Err: err,
					Next: "Install the Debian package of mkfs." + d.FileSystem + " (e2fsprogs, xfsprogs), or choose another file system."}
			}
		}
	}
	made := 0
	for _, n := range next.Nodes {
		if n.Made {
			made++
		}
	}
	return l.checkFileSystem(int64(len(next.Nodes)-made) * minFree)
}

// checkFileSystem checks that the file system of the cluster's directory is writable, allows execution and has the
// given number of bytes free.
func (l *Local) checkFileSystem(need int64) error {
	const elsewhere = "Set local.directory to a directory on another disk, or change the mount options of this one; this step changed nothing."
	dir := l.dir
	for {
		if _, err := os.Stat(dir); err == nil || dir == "/" {
			break
		}
		dir = filepath.Dir(dir)
	}
	if err := unix.Access(dir, unix.W_OK|unix.X_OK); err != nil {
		return &problem.Cause{What: "no files can be created in " + dir, Err: err, Next: elsewhere}
	}
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil {
		return l.failed("inspect the file system of "+dir, err)
	}
	if st.Flags&unix.ST_NOEXEC != 0 {
		return &problem.Cause{What: "the nodes' binary cannot be run from " + l.dir, Err: errNoExec, Next: elsewhere}
	}
	if free := int64(st.Bavail) * st.Bsize; free < need {
		return &problem.Cause{What: "the disk below " + l.dir + " is too full",
			Err:  fmt.Errorf("%w: %d MiB, but %d MiB are needed", errSpace, free>>20, need>>20),
			Next: "Free some space, or set local.directory to a directory on another disk."}
	}
	return nil
}

// prepare returns the record for c, in which every node has an address whose ports are free or used by this cluster. It
// changes nothing. A new cluster is not placed on any of the excluded networks.
func (l *Local) prepare(rec *record, c platform.Cluster, excluded ...int) (*record, error) {
	for _, n := range c.Nodes {
		if !validName(n.Name) {
			return nil, &problem.Cause{What: fmt.Sprintf("%q is not a valid node name", n.Name), Err: errName, Next: "Use other names."}
		}
	}
	for i, d := range append([]platform.Disk{c.SideDisk}, c.Stores...) {
		if err := diskRecord(d).check(); err != nil {
			return nil, &problem.Cause{What: fmt.Sprintf("disk %d of a node cannot be created (0 is the side disk)", i), Err: err, Next: "Use a positive size, and ext4 or xfs."}
		}
	}
	for _, port := range []int{c.Ports.Server, c.Ports.HTTP} {
		if port < 1 || port > 65535 {
			return nil, &problem.Cause{What: "the nodes cannot listen", Err: fmt.Errorf("%d is not a port", port), Next: "Use numbers from 1 to 65535."}
		}
	}
	mode := modePlain
	if l.cfg.Root == nil && mayMount() || l.cfg.Root != nil && *l.cfg.Root {
		mode = modeRoot
	}
	next, err := merge(rec, c, mode)
	if err != nil {
		return nil, err
	}
	for _, n := range c.Nodes {
		if err := l.checkPool(next, n.Name, c.Pool); err != nil {
			return nil, err
		}
	}
	candidates := slices.DeleteFunc(l.networks(), func(x int) bool { return slices.Contains(excluded, x) })
	return assign(next, candidates, func(node string, addr netip.Addr, ports agentapi.Ports) error {
		// The busy port of an existing client node must not block the others. Its engine reports it.
		requested := slices.ContainsFunc(c.Nodes, func(n platform.Node) bool { return n.Name == node })
		if n := next.Nodes[node]; !requested || (n.Client && n.Made) {
			return nil
		}
		return l.portsFree(node, addr, ports)
	})
}

// mayMount reports whether this process may attach and mount loop devices. Root in a restricted container may not.
func mayMount() bool {
	header := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	var caps [2]unix.CapUserData // 32 capabilities each
	if err := unix.Capget(&header, &caps[0]); err != nil || caps[0].Effective&(1<<unix.CAP_SYS_ADMIN) == 0 {
		return false
	}
	ctl, err := os.OpenFile("/dev/loop-control", os.O_RDWR, 0)
	if err != nil {
		return false
	}
	return ctl.Close() == nil
}
