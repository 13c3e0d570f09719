// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package drill

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/mountinfo"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// ErrUnsafe is returned for a disk that a drill must not freeze. Nothing has been changed.
var ErrUnsafe = errors.New("refusing to freeze this disk")

// facts are the observations of a disk on which guard decides.
type facts struct {
	directory string // the cluster's directory
	table     mountinfo.Table
	backing   string   // the loop device's backing file; "" for other devices
	nested    []string // files on the disk that back other loop devices
	users     []user   // processes that use the disk, except the node's own
}

type user struct {
	pid  int
	name string
	what string // a path
}

// guard returns an error if hanging the disk could affect anything other than its node.
func guard(d Disk, f facts) error {
	refuse := func(format string, args ...any) error {
		return fmt.Errorf("%w: "+format, append([]any{ErrUnsafe}, args...)...)
	}
	root, _ := f.table.Of("/")
	m, ok := f.table.Of(d.Path)
	switch {
	case d.Mountpoint == "" || d.Path == "":
		return refuse("its agent does not report where it is mounted")
	case !ok || m.Point != d.Mountpoint || m.MajMin() != d.MajMin:
		return refuse("the agent sees %s as %s at %s, this machine as %s at %s", d.Path, d.MajMin, d.Mountpoint, m.MajMin(), m.Point)
	case m.Point == "/" || m.MajMin() == root.MajMin():
		return refuse("%s is on the root file system: freezing it would hang this machine", d.Path)
	case f.backing == "":
		return refuse("%s is not a loop device, so it does not belong to the local platform", cmp.Or(m.Device(), m.MajMin()))
	case !below(f.backing, f.directory) || !below(m.Point, f.directory):
		return refuse("%s is mounted at %s and backed by %s, which is outside the cluster's directory %s", m.Device(), m.Point, f.backing, f.directory)
	}
	for _, o := range f.table {
		if o.ID == m.ID {
			continue
		}
		if o.MajMin() == m.MajMin() {
			return refuse("it is also mounted at %s: unmount it there first", o.Point)
		}
		if below(o.Point, m.Point) {
			return refuse("another file system is mounted on it at %s: unmount that first", o.Point)
		}
	}
	if len(f.nested) > 0 {
		return refuse("it contains %s, which backs another disk", f.nested[0])
	}
	if len(f.users) > 0 {
		u := f.users[0]
		return refuse("process %d (%s) is using %s: stop the process, or move it elsewhere, first", u.pid, u.name, u.what)
	}
	return nil
}

func below(path, dir string) bool { return strings.HasPrefix(path, dir+"/") }

// inspectDisk gathers the facts about a node's disk, without reading from the disk.
func inspectDisk(c *Cluster, n Node, d Disk) (facts, error) {
	f := facts{directory: c.Directory}
	var err error
	if f.table, err = mountinfo.Read(); f.table == nil {
		return f, err
	}
	f.backing = backingFile(filepath.Join("/sys/dev/block", d.MajMin, "loop/backing_file"))
	others, err := filepath.Glob("/sys/block/loop*/loop/backing_file")
	if err != nil {
		return f, err
	}
	for _, o := range others {
		if file := backingFile(o); below(file, d.Mountpoint) {
			f.nested = append(f.nested, file)
		}
	}
	f.users = usersOf(d.Mountpoint, n.pids)
	return f, nil
}

func backingFile(path string) string {
	b, err := os.ReadFile(path)
	if err != nil {
		return "" // not a loop device, or detached
	}
	return strings.TrimSuffix(strings.TrimSuffix(string(b), "\n"), " (deleted)")
}

// usersOf returns the processes whose working directory, root, executable or open files are at or below point. The
// calling process is included.
func usersOf(point string, except []int) (all []user) {
	entries, err := os.ReadDir("/proc")
	if err != nil {
		return nil
	}
	for _, e := range entries {
		pid, err := strconv.Atoi(e.Name())
		if err != nil || slices.Contains(except, pid) {
			continue
		}
		dir := filepath.Join("/proc", e.Name())
		links := []string{filepath.Join(dir, "cwd"), filepath.Join(dir, "root"), filepath.Join(dir, "exe")}
		fds, _ := os.ReadDir(filepath.Join(dir, "fd")) // empty if the process has exited
		for _, fd := range fds {
			links = append(links, filepath.Join(dir, "fd", fd.Name()))
		}
		for _, l := range links {
			if to, err := os.Readlink(l); err == nil && (to == point || below(to, point)) {
				name, _ := os.ReadFile(filepath.Join(dir, "comm"))
				all = append(all, user{pid: pid, name: string(bytes.TrimSpace(name)), what: to})
				break
			}
		}
	}
	return all
}

// usersGracePeriod is how long to wait for other processes to stop using a disk, such as the thawer of a drill that has just
// been killed.
const usersGracePeriod = 2 * time.Second

// openDisk checks that a disk is safe to freeze, and opens its root directory.
func openDisk(c *Cluster, n Node, d Disk) (*os.File, error) {
	var err error
	for until := time.Now().Add(usersGracePeriod); ; time.Sleep(usersGracePeriod / 20) {
		var f facts
		if f, err = inspectDisk(c, n, d); err == nil {
			err = guard(d, f)
		}
		if len(f.users) == 0 || err == nil || time.Now().After(until) {
			break
		}
	}
	if err != nil {
		return nil, &problem.Cause{
			What: fmt.Sprintf("disk %s of node %s cannot be stalled", d.Name, n.Name), Why: err.Error(),
			Next: "Nothing was changed. A drill only stalls disks that `make run`, or holdfast_cluster on the local platform, created as root.",
		}
	}
	dir, err := os.OpenFile(d.Mountpoint, os.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW, 0)
	if err != nil {
		return nil, err
	}
	var st unix.Stat_t
	if err := unix.Fstat(int(dir.Fd()), &st); err != nil {
		return nil, errors.Join(err, dir.Close())
	}
	if got := fmt.Sprintf("%d:%d", unix.Major(st.Dev), unix.Minor(st.Dev)); got != d.MajMin {
		return nil, errors.Join(fmt.Errorf("%w: %s was %s and is %s", ErrUnsafe, d.Mountpoint, d.MajMin, got), dir.Close())
	}
	return dir, nil
}
