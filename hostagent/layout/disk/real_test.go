// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package disk

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/blockdev"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/mountinfo"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/store"
)

// A rig provides loop devices that belong to one test. Specs name them explicitly, so no other device is ever a
// candidate.
type rig struct {
	t     *testing.T
	dir   string
	host  Host
	notes []string
	// attached tracks which loop devices are still attached.
	attached map[string]bool
}

func newRig(t *testing.T) *rig {
	t.Helper()
	if os.Getuid() != 0 {
		t.Skip("requires root for loop devices")
	}
	if testing.Short() {
		t.Skip("-short: no loop devices are attached")
	}
	for _, tool := range []string{"losetup", "blkid", "wipefs", "mkfs.ext4", "mkfs.xfs", "xfs_admin", "xfs_growfs", "resize2fs", "mount"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skip("needs ", tool, ": scripts/deps.sh installs it")
		}
	}
	dir, err := filepath.EvalSymlinks(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	r := &rig{t: t, dir: dir, attached: map[string]bool{}}
	r.host = Host{Roots: blockdev.Host(), StateDir: filepath.Join(dir, "state"), Note: func(s Step) { r.notes = append(r.notes, string(s.Do)) }}
	return r
}

// A loop is a loop device and its backing image.
type loop struct{ image, path string }

func (l loop) name() string { return filepath.Base(l.path) }

func (r *rig) loop(name string, size int64, options ...string) loop {
	r.t.Helper()
	image := filepath.Join(r.dir, name+".img")
	if _, err := os.Stat(image); err != nil {
		if err := os.WriteFile(image, nil, 0o600); err != nil {
			r.t.Fatal(err)
		}
		if err := os.Truncate(image, size); err != nil {
			r.t.Fatal(err)
		}
	}
	path := strings.TrimSpace(r.run("losetup", append(options, "--find", "--show", image)...))
	r.attached[path] = true
	r.t.Cleanup(func() { r.detach(path) })
	return loop{image, path}
}

func (r *rig) detach(path string) {
	if r.attached[path] {
		r.try("losetup", "--detach", path)
	}
	r.attached[path] = false
}

// disk returns the spec of a file system with a store on a loop device.
func (r *rig) disk(l loop, fstype string) Disk {
	d := Disk{
		Field: "stores.0", Match: Match{Name: l.path}, FSType: fstype, Label: "hf-test", Mount: filepath.Join(r.dir, "mnt", l.name()),
		Directories: []Directory{{Path: ".", Mode: 0o755}, {Path: "a/store", UID: 65534, GID: 65534, Mode: 0o700}},
		Store:       &store.Identity{Cluster: "orders", ClusterID: "c1", Node: "a", NodeID: "n1"}, StoreDir: "a/store",
	}
	r.t.Cleanup(func() { r.unmount(d.Mount) })
	return d
}

func (r *rig) unmount(point string) {
	table, err := mountinfo.Read()
	if err != nil {
		r.t.Error(err)
	}
	if m, ok := table.Of(point); !ok || m.Point != point {
		return
	}
	// The file system is briefly busy while another process inspects it.
	for range 100 {
		if err := unix.Unmount(point, 0); !errors.Is(err, unix.EBUSY) {
			break
		}
		<-time.After(10 * time.Millisecond)
	}
	if err := unix.Unmount(point, unix.MNT_DETACH); err != nil && !errors.Is(err, unix.EINVAL) {
		r.t.Errorf("unmounting %s: %v", point, err)
	}
}

func (r *rig) run(name string, args ...string) string {
	r.t.Helper()
	out, err := exec.CommandContext(r.t.Context(), name, args...).CombinedOutput()
	if err != nil {
		r.t.Fatalf("%s %v: %v\n%s", name, args, err, out)
	}
	return string(out)
}

// try runs a cleanup command. It uses its own context, because the test's is already canceled.
func (r *rig) try(name string, args ...string) {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	if out, err := exec.CommandContext(ctx, name, args...).CombinedOutput(); err != nil {
		r.t.Errorf("%s %v: %v\n%s", name, args, err, out)
	}
}

func (r *rig) apply(d ...Disk) []string {
	r.t.Helper()
	r.notes = nil
	if _, err := Apply(r.t.Context(), r.host, Spec{Disks: d}); err != nil {
		r.t.Fatal(err)
	}
	return r.notes
}

func (r *rig) steps(want ...string) {
	r.t.Helper()
	if !slices.Equal(r.notes, want) {
		r.t.Fatalf("steps %v, want %v", r.notes, want)
	}
}

// sum flushes a loop device and returns the checksum of its image.
func sum(t *testing.T, l loop) string {
	t.Helper()
	d, err := os.Open(l.path)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(d.Sync(), d.Close()); err != nil {
		t.Fatal(err)
	}
	f, err := os.Open(l.image)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	// The image is mostly holes, so only blocks that are not zero count, each with its offset.
	h, block, zero := crc32.NewIEEE(), make([]byte, 64<<10), make([]byte, 64<<10)
	for at := int64(0); ; at += int64(len(block)) {
		data, err := f.Seek(at, unix.SEEK_DATA)
		if errors.Is(err, unix.ENXIO) {
			return fmt.Sprintf("%x", h.Sum(nil))
		} else if err != nil {
			t.Fatal(err)
		}
		at = data - data%int64(len(block))
		n, err := f.ReadAt(block, at)
		if err != nil && !errors.Is(err, io.EOF) {
			t.Fatal(err)
		}
		if !bytes.Equal(block[:n], zero[:n]) {
			h.Write(fmt.Append(nil, at))
			h.Write(block[:n])
		}
	}
}

var sizes = map[string]int64{Ext4: 64 * mib, XFS: 320 * mib}

// TestApply creates a file system, reuses it after a simulated reboot, and grows it while it is mounted, without losing
// its contents.
func TestApply(t *testing.T) {
	for fstype, size := range sizes {
		t.Run(fstype, func(t *testing.T) {
			r := newRig(t)
			l := r.loop("data", size)
			d := r.disk(l, fstype)
			r.apply(d)
			r.steps("make", "label", "mount-point", "mount", "directory", "directory")
			r.apply(d)
			r.steps()

			dir := filepath.Join(d.Mount, "a/store")
			fi, err := os.Stat(dir)
			if err != nil || fi.Mode() != os.ModeDir|0o700 {
				t.Fatalf("%v %v", fi.Mode(), err)
			}
			if fi, err := os.Stat(filepath.Dir(dir)); err != nil || fi.Mode() != os.ModeDir|0o755 {
				t.Errorf("the parent directory has mode %v, %v: the owner cannot traverse it", fi.Mode(), err)
			}
			id := *d.Store
			id.StoreID = "s1"
			if err := store.Create(dir, id); err != nil {
				t.Fatal(err)
			}
			d.Store = &id
			m, err := mountinfo.MountOf(dir)
			if err != nil || m.Point != d.Mount || m.FSType != fstype {
				t.Fatalf("%+v %v", m, err)
			}
			for _, o := range []string{"noatime", "nodev", "nosuid", "noexec"} {
				if !slices.Contains(strings.Split(m.Options, ","), o) {
					t.Errorf("options %s lack %s", m.Options, o)
				}
			}

			r.unmount(d.Mount)
			r.apply(d)
			r.steps("mount", "directory", "directory") // directories cannot be inspected until the disk is mounted

			if err := os.Truncate(l.image, 2*size); err != nil {
				t.Fatal(err)
			}
			r.run("losetup", "--set-capacity", l.path)
			plan, err := Dry(t.Context(), r.host, Spec{Disks: []Disk{d}})
			if err != nil || len(plan.Steps) != 1 || plan.Steps[0].Do != Grow || plan.Steps[0].Size != uint64(2*size) {
				t.Fatalf("%+v %v", plan, err)
			}
			still := r.host
			still.NoGrow = true
			if done, err := Apply(t.Context(), still, Spec{Disks: []Disk{d}}); err != nil || len(done.Steps) > 0 {
				t.Fatalf("with NoGrow: %+v %v", done, err)
			}
			if fstype == Ext4 && !mayResize(t) {
				// Without the capability, check that the kernel's error is reported, and that a file system grown
				// offline needs no further step.
				if _, err := Apply(t.Context(), r.host, Spec{Disks: []Disk{d}}); err == nil || !strings.Contains(err.Error(), "Permission denied") {
					t.Errorf("got %v, want the error message of resize2fs", err)
				}
				t.Log("no CAP_SYS_RESOURCE here: ext4 is grown while it is not mounted")
				r.unmount(d.Mount)
				r.run("e2fsck", "-f", "-y", l.path)
				r.run("resize2fs", l.path)
				r.apply(d)
				r.steps("mount", "directory", "directory")
			} else {
				r.apply(d)
				r.steps("grow")
			}
			var st unix.Statfs_t
			if err := unix.Statfs(d.Mount, &st); err != nil || int64(st.Blocks)*st.Bsize < size*3/2 {
				t.Errorf("%d blocks of %d, %v: not grown", st.Blocks, st.Bsize, err)
			}
			if _, err := store.Read(dir); err != nil {
				t.Error(err)
			}

			r.run("mount", "-o", "remount,dev", d.Mount)
			r.run("chmod", "0755", dir)
			r.apply(d)
			r.steps("remount", "directory")

			// When the owner's ID changes, as after reinstalling a machine, the contents of the directory change owner
			// too.
			d.Directories = []Directory{d.Directories[0], {Path: "a/store", UID: 4711, GID: 4712, Mode: 0o700}}
			r.apply(d)
			r.steps("directory")
			if fi, err := os.Stat(filepath.Join(dir, store.FileName)); err != nil || fi.Sys().(*syscall.Stat_t).Uid != 4711 {
				t.Errorf("%v %v", fi, err)
			}
		})
	}
}

// mayResize reports whether this process may resize a mounted ext4.
func mayResize(t *testing.T) bool {
	t.Helper()
	header := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	var data [2]unix.CapUserData
	if err := unix.Capget(&header, &data[0]); err != nil {
		t.Fatal(err)
	}
	return data[0].Effective&(1<<unix.CAP_SYS_RESOURCE) != 0
}

// TestNothingWritten checks that a refusal leaves the image unchanged, byte for byte.
func TestNothingWritten(t *testing.T) {
	for fstype, size := range sizes {
		for _, tc := range []struct {
			name  string
			lay   func(r *rig, image string) // writes the initial contents of the disk
			later func(r *rig, l loop)
			edit  func(*Disk)
			says  string
			ro    bool
		}{
			{name: "foreign", lay: func(r *rig, image string) { r.run("mkswap", image) }, says: "stores.0.fstype"},
			{name: "label", lay: func(r *rig, image string) { r.mkfs(fstype, "theirs", image) }, says: `stores.0.label (%s): want "hf-test", found "theirs"`},
			{name: "partitions", lay: func(r *rig, image string) { writeTable(r.t, image) }, says: "stores.0.match (%s): want a device without a partition table, found a table of the type dos"},
			{name: "partitions, with wipe", lay: func(r *rig, image string) { writeTable(r.t, image) }, edit: func(d *Disk) {
				d.Wipe, d.WipeOnly = true, &Signature{Type: "dos", UUID: "1234abcd"}
			}, says: "stores.0.match (%s): want a device without a partition table"},
			{name: "other wipe", lay: func(r *rig, image string) { r.mkfs(fstype, "theirs", image) }, edit: func(d *Disk) {
				d.Wipe, d.WipeOnly = true, &Signature{Type: fstype, UUID: "00000000-0000-0000-0000-000000000001"}
			}, says: "stores.0.wipe_only (%s): want " + fstype + " with UUID 00000000-0000-0000-0000-000000000001, found " + fstype + ` labelled "theirs"`},
			{name: "too small", edit: func(d *Disk) { d.MinSize = gib }, says: "stores.0.min_size (%s): want 1G"},
			{name: "missing", edit: func(d *Disk) { d.Match.Serial = "no such" }, says: "stores.0.match: want a device: name"},
			{name: "lost store", edit: func(d *Disk) { d.Store.StoreID = "s1" }, says: "stores.0.store.store_id (%s): want s1, found no file system"},
			{name: "read-only", ro: true, says: "stores.0.match (%s): want a writable device, found a read-only device"},
			{name: "mount point in use", later: func(r *rig, l loop) {
				r.run("mkdir", "-p", filepath.Join(r.dir, "mnt", l.name(), "files"))
			}, says: "stores.0.mount (%s): want an empty directory"},
		} {
			if fstype == XFS && tc.lay == nil {
				continue // already covered by ext4, whose image is faster to read
			}
			t.Run(fstype+" "+tc.name, func(t *testing.T) {
				r := newRig(t)
				if tc.lay != nil {
					image := filepath.Join(r.dir, "data.img")
					if err := errors.Join(os.WriteFile(image, nil, 0o600), os.Truncate(image, size)); err != nil {
						t.Fatal(err)
					}
					tc.lay(r, image)
				}
				var options []string
				if tc.ro {
					options = []string{"--read-only"}
				}
				l := r.loop("data", size, options...)
				d := r.disk(l, fstype)
				if tc.edit != nil {
					tc.edit(&d)
				}
				if tc.later != nil {
					tc.later(r, l)
				}
				r.refused(l, d, tc.says)
			})
		}
	}
}

func (r *rig) refused(l loop, d Disk, says string) {
	r.t.Helper()
	before := sum(r.t, l)
	r.notes = nil
	_, err := Apply(r.t.Context(), r.host, Spec{Disks: []Disk{d}})
	says = strings.Replace(says, "%s", l.path, 1)
	if len(Refusals(err)) != 1 || !strings.Contains(err.Error(), says) {
		r.t.Errorf("got %v, want an error containing %q", err, says)
	}
	if len(r.notes) > 0 {
		r.t.Errorf("steps were done: %v", r.notes)
	}
	if after := sum(r.t, l); after != before {
		r.t.Errorf("the image is not the same: %s before, %s after", before, after)
	}
}

// look observes the current state of the machine for a disk.
func (r *rig) look(d Disk) Machine {
	r.t.Helper()
	m, err := Look(r.t.Context(), r.host.Roots, Spec{Disks: []Disk{d}})
	if err != nil {
		r.t.Fatal(err)
	}
	return m
}

// device returns the discovery result for a loop device.
func (r *rig) device(l loop) blockdev.Device {
	r.t.Helper()
	devices, err := blockdev.Discover(r.t.Context(), r.host.Roots)
	i := slices.IndexFunc(devices, func(d blockdev.Device) bool { return d.Path == l.path })
	if err != nil || i < 0 {
		r.t.Fatalf("%s was not discovered: %v", l.path, err)
	}
	return devices[i]
}

func (r *rig) mkfs(fstype, label, image string) {
	r.t.Helper()
	r.run("mkfs."+fstype, "-q", "-L", label, image)
}

// TestSwapped attaches a disk of node b to node a. The disk is refused and not written to, even if its journal needs
// replay, as after a power failure. The test fails without noload and norecovery in peek.
func TestSwapped(t *testing.T) {
	for fstype, size := range sizes {
		t.Run(fstype, func(t *testing.T) {
			r := newRig(t)
			l := r.loop("data", size)
			d := r.disk(l, fstype)
			r.apply(d)
			theirs := store.Identity{Cluster: "orders", ClusterID: "c1", Node: "b", NodeID: "n2", StoreID: "s2"}
			if err := store.Create(filepath.Join(d.Mount, d.StoreDir), theirs); err != nil {
				t.Fatal(err)
			}
			const says = "stores.0.store.node (%s): want a, found b"
			r.refused(l, d, says) // mounted
			// A copy of a mounted file system has a journal to replay. xfs must be frozen first, or the directory may
			// exist only in its journal.
			r.run("sync", "-f", d.Mount)
			if fstype == XFS {
				r.run("fsfreeze", "--freeze", d.Mount)
			}
			r.run("cp", "--sparse=always", l.image, filepath.Join(r.dir, "copy.img"))
			if fstype == XFS {
				r.run("fsfreeze", "--unfreeze", d.Mount)
			}
			r.unmount(d.Mount)
			r.refused(l, d, says)
			r.detach(l.path)
			c := r.loop("copy", size)
			d.Match.Name = c.path
			r.refused(c, d, says)
		})
	}
}

// TestLostStore replaces the disk of a store with a blank one. The store is recreated only if that is allowed,
// including after an interruption, and never if the disk contains files.
func TestLostStore(t *testing.T) {
	r := newRig(t)
	l := r.loop("new", 64*mib)
	d := r.disk(l, Ext4)
	id := *d.Store
	id.StoreID = "s1"
	d.Store = &id
	r.refused(l, d, "stores.0.store.store_id (%s): want s1, found no file system, which would be reformatted")
	d.Recreate = true
	stop := errors.New("killed")
	r.host.do = func(ctx context.Context, sys *system, s Step) error {
		if s.Do == MountFS {
			return stop
		}
		return sys.do(ctx, s)
	}
	if _, err := Apply(t.Context(), r.host, Spec{Disks: []Disk{d}}); !errors.Is(err, stop) {
		t.Fatal(err)
	}
	r.host.do = nil
	for _, when := range []string{"killed before it was mounted", "mounted, without a store yet"} {
		plan, err := Dry(t.Context(), r.host, Spec{Disks: []Disk{d}})
		if err != nil || len(plan.Lost) != 1 {
			t.Errorf("%s: %v %v", when, plan.Lost, err)
		}
		r.apply(d)
	}
	if err := os.WriteFile(filepath.Join(d.Mount, "photo"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	r.refused(l, d, "stores.0.store.store_id (%s): want s1, found no store in a/store")
}

// A device that is mounted elsewhere is refused.
func TestMountedElsewhere(t *testing.T) {
	r := newRig(t)
	l := r.loop("data", sizes[Ext4])
	r.mkfs(Ext4, "hf-test", l.path)
	other := filepath.Join(r.dir, "other")
	r.run("mkdir", other)
	r.run("mount", "-o", "noatime", l.path, other)
	t.Cleanup(func() { r.unmount(other) })
	r.refused(l, r.disk(l, Ext4), "stores.0.mount (%s): want "+filepath.Join(r.dir, "mnt", l.name())+", found a device that is mounted on "+other)
}

// A rule that matches two blank disks is refused until only one of them is blank.
func TestAmbiguous(t *testing.T) {
	r := newRig(t)
	const size = 64*mib + 12*4096 // a size that no other test uses
	a := r.loop("a", size)
	d := r.disk(a, Ext4)
	d.Match = Match{OnlyBlank: true, MinSize: size, Size: size, Type: blockdev.TypeLoop}
	b := r.loop("b", size)
	sumB := sum(t, b)
	r.refused(a, d, "found 2 of them: ")
	if sum(t, b) != sumB {
		t.Error("the other image is not the same")
	}
	r.mkfs(Ext4, "theirs", b.path)
	r.apply(d)
	r.steps("make", "label", "mount-point", "mount", "directory", "directory")
	r.apply(d)
	r.steps()
}

// TestWipe checks that the specified file system is wiped exactly once.
func TestWipe(t *testing.T) {
	r := newRig(t)
	l := r.loop("data", sizes[XFS])
	const old = "11111111-2222-4333-8444-555555555555"
	r.run("mkfs.ext4", "-q", "-U", old, l.path)
	d := r.disk(l, XFS)
	d.Wipe, d.WipeOnly = true, &Signature{Type: "ext4", UUID: old}
	r.apply(d)
	r.steps("wipe", "make", "label", "mount-point", "mount", "directory", "directory")
	r.apply(d)
	r.steps()
	r.unmount(d.Mount)
	r.apply(d)
	r.steps("mount", "directory", "directory") // directories cannot be inspected until the disk is mounted
}

var errKilled = errors.New("killed")

// TestInterrupted interrupts a run before and after every step, and checks that the next run completes.
func TestInterrupted(t *testing.T) {
	for fstype, size := range sizes {
		t.Run(fstype, func(t *testing.T) {
			const old = "11111111-2222-4333-8444-555555555555"
			for at := 0; ; at++ {
				r := newRig(t)
				l := r.loop(fmt.Sprint("data", at), size)
				r.run("mkfs.ext4", "-q", "-U", old, l.path)
				d := r.disk(l, fstype)
				d.Wipe, d.WipeOnly = true, &Signature{Type: "ext4", UUID: old}
				calls := 0
				r.host.do = func(ctx context.Context, sys *system, s Step) error {
					calls++
					if calls == at/2+1 {
						if at%2 == 1 {
							if err := sys.do(ctx, s); err != nil {
								t.Fatal(err)
							}
						}
						return errKilled
					}
					return sys.do(ctx, s)
				}
				_, err := Apply(t.Context(), r.host, Spec{Disks: []Disk{d}})
				r.host.do = nil
				if err == nil {
					if at != 14 {
						t.Errorf("%d interruptions, want two of each of seven steps", at)
					}
					return
				}
				if !errors.Is(err, errKilled) {
					t.Fatalf("interruption %d: %v", at, err)
				}
				r.apply(d)
				r.apply(d)
				r.steps()
			}
		})
	}
}

// TestKilledAnywhere kills the running tool after various delays, and checks that the next run completes.
func TestKilledAnywhere(t *testing.T) {
	for fstype, size := range sizes {
		t.Run(fstype, func(t *testing.T) {
			r := newRig(t)
			killed := map[string]int{}
			for i := range 8 {
				l := r.loop(fmt.Sprint("data", i), size)
				d := r.disk(l, fstype)
				ctx, cancel := context.WithTimeout(t.Context(), time.Duration(i+1)*20*time.Millisecond)
				r.notes = []string{"look"}
				if _, err := Apply(ctx, r.host, Spec{Disks: []Disk{d}}); err != nil {
					killed[r.notes[len(r.notes)-1]]++
				}
				cancel()
				r.host.Roots = blockdev.Host() // a new process has no blocked queries
				r.free()
				r.apply(d)
				r.apply(d)
				r.steps()
			}
			t.Log("killed in ", killed)
		})
	}
}

// free waits until the tools of a killed run have exited. xfs_admin is a script, and its child process survives it.
func (r *rig) free() {
	r.t.Helper()
	for {
		l, err := lock(r.t.Context(), r.host.StateDir)
		if err == nil {
			if err := l.Close(); err != nil {
				r.t.Fatal(err)
			}
			return
		}
		if !errors.Is(err, ErrBusy) {
			r.t.Fatal(err)
		}
		<-time.After(time.Millisecond)
	}
}

// TestKilledInMkfs simulates a killed mkfs, which leaves a superblock with the label HalfMade and nothing after it. If
// mkfs sets the final label, the test fails because the file system is mistaken for a complete one.
func TestKilledInMkfs(t *testing.T) {
	for fstype, size := range sizes {
		t.Run(fstype, func(t *testing.T) {
			r := newRig(t)
			l := r.loop("data", size)
			d := r.disk(l, fstype)
			r.host.do = func(ctx context.Context, sys *system, s Step) error {
				if err := sys.do(ctx, s); err != nil || s.Do != MakeFS {
					return err
				}
				zeroes := make([]byte, sizes[fstype]/2)
				f, err := os.OpenFile(l.path, os.O_WRONLY, 0)
				if err != nil {
					return err
				}
				_, err = f.WriteAt(zeroes, 8192)
				return errors.Join(errKilled, err, f.Sync(), f.Close())
			}
			if _, err := Apply(t.Context(), r.host, Spec{Disks: []Disk{d}}); !errors.Is(err, errKilled) {
				t.Fatal(err)
			}
			r.host.do = nil
			r.apply(d)
			r.steps("wipe", "make", "label", "mount-point", "mount", "directory", "directory")
		})
	}
}

// TestChangedMeanwhile creates a swap area on the device between the plan and the step. Without the probe before each
// write, the swap area is overwritten and the test fails.
func TestChangedMeanwhile(t *testing.T) {
	r := newRig(t)
	l := r.loop("data", sizes[Ext4])
	d := r.disk(l, Ext4)
	var before string
	r.host.do = func(ctx context.Context, sys *system, s Step) error {
		if s.Do == MakeFS {
			r.run("mkswap", l.path)
			before = sum(t, l)
		}
		return sys.do(ctx, s)
	}
	_, err := Apply(t.Context(), r.host, Spec{Disks: []Disk{d}})
	if refusals := Refusals(err); len(refusals) != 1 || !strings.HasPrefix(refusals[0].Found, "swap") {
		t.Errorf("got %v, want a refusal that reports the swap area", err)
	}
	if sum(t, l) != before {
		t.Error("the image is not the same")
	}
}

// TestLockedMeanwhile locks the device between two steps, as udev does after each write. The test fails if a step does
// not wait for the lock.
func TestLockedMeanwhile(t *testing.T) {
	r := newRig(t)
	l := r.loop("data", sizes[Ext4])
	r.host.do = func(ctx context.Context, sys *system, s Step) error {
		if s.Do == Label {
			f, err := os.Open(l.path)
			if err != nil {
				return err
			}
			if err := unix.Flock(int(f.Fd()), unix.LOCK_SH); err != nil {
				return err
			}
			time.AfterFunc(200*time.Millisecond, func() { _ = f.Close() })
		}
		return sys.do(ctx, s)
	}
	r.apply(r.disk(l, Ext4))
	r.steps("make", "label", "mount-point", "mount", "directory", "directory")
}

// TestBusy checks that a run is excluded by another run, and by a tool that outlived its run. The test fails if tools
// do not inherit the lock.
func TestBusy(t *testing.T) {
	dir := t.TempDir()
	l, err := lock(t.Context(), dir)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := Apply(t.Context(), Host{StateDir: dir, Roots: blockdev.Host()}, Spec{}); !errors.Is(err, ErrBusy) || !strings.Contains(err.Error(), fmt.Sprint(os.Getpid())) {
		t.Errorf("%v, want ErrBusy and the process", err)
	}
	ctx, kill := context.WithCancel(t.Context())
	tool := newSystem(Host{}, l).tool(ctx, "tail", "-f", "/dev/null")
	if err := tool.Start(); err != nil {
		t.Fatal(err)
	}
	if err := l.Close(); err != nil { // as when the run is killed
		t.Fatal(err)
	}
	if _, err := lock(t.Context(), dir); !errors.Is(err, ErrBusy) {
		t.Errorf("got %v, want ErrBusy while a tool is running", err)
	}
	kill()
	if err := tool.Wait(); err == nil {
		t.Error("the tool was not killed")
	}
	again, err := lock(t.Context(), dir)
	if err != nil {
		t.Fatal(err)
	}
	if err := again.Close(); err != nil {
		t.Fatal(err)
	}
}

// writeTable writes a DOS partition table with one partition.
func writeTable(t *testing.T, image string) {
	t.Helper()
	var b [512]byte
	copy(b[440:], "\xcd\xab\x34\x12")
	b[446+4], b[446+9], b[446+13], b[510], b[511] = 0x83, 8, 64, 0x55, 0xaa
	f, err := os.OpenFile(image, os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := f.Write(b[:]); err != nil {
		t.Fatal(err)
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
}
