// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agent

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"
	"golang.org/x/sys/unix"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/internal/nodedir"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/store"
	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

// loopDisk mounts a 64 MiB ext4 file system on a loop device, which is released when it is unmounted.
func loopDisk(t *testing.T, dir, name string) (device, point string) {
	t.Helper()
	run := func(name string, args ...string) string {
		t.Helper()
		out, err := exec.CommandContext(t.Context(), name, args...).CombinedOutput()
		if err != nil {
			t.Fatalf("%s: %v: %s", name, err, out)
		}
		return strings.TrimSpace(string(out))
	}
	image, point := filepath.Join(dir, name+".img"), filepath.Join(dir, name)
	if _, err := os.Stat(image); errors.Is(err, os.ErrNotExist) {
		if err := errors.Join(os.WriteFile(image, nil, 0o600), os.Truncate(image, 64<<20), os.MkdirAll(point, 0o700)); err != nil {
			t.Fatal(err)
		}
		run("mkfs.ext4", "-q", "-F", image)
	}
	device = run("losetup", "--find", "--show", image)
	_, err := exec.CommandContext(t.Context(), "mount", device, point).CombinedOutput()
	run("losetup", "--detach", device) // takes effect at unmount
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { unmount(t, point) })
	return device, point
}

func unmount(t *testing.T, point string) {
	// A child that another test forks holds this process's open files until it calls exec.
	var err error
	wait.Until(10*time.Millisecond, time.Minute, func() bool {
		err = unix.Unmount(point, 0)
		return !errors.Is(err, unix.EBUSY)
	})
	if err != nil && !errors.Is(err, unix.EINVAL) { // EINVAL means already unmounted
		t.Error(err)
	}
}

// ratesRig is a node with two loop devices, whose agents start no engine.
type ratesRig struct {
	t          *testing.T
	dir        string
	data, side string // devices
	dataPoint  string
	sidePoint  string
}

func newRatesRig(t *testing.T) *ratesRig {
	t.Helper()
	if os.Getuid() != 0 {
		t.Skip("loop devices need root")
	}
	for _, tool := range []string{"losetup", "mkfs.ext4", "mount"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skip("needs ", tool, ": scripts/deps.sh installs it")
		}
	}
	dir, err := filepath.EvalSymlinks(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	r := &ratesRig{t: t, dir: dir}
	r.data, r.dataPoint = loopDisk(t, dir, "data")
	r.side, r.sidePoint = loopDisk(t, dir, "side")
	if err := os.Mkdir(filepath.Join(dir, "agent"), 0o700); err != nil {
		t.Fatal(err)
	}
	return r
}

func (r *ratesRig) spec() *agentapi.Spec {
	return (&agentapi.Spec{
		Cluster: agentapi.Cluster{Name: "orders", ID: "6f2d1c9e-7a53-4c1e-9a55-0f5b3d1c2e4f"}, Node: "a",
		Servers:  []agentapi.Server{{Name: "a", Address: "127.0.0.1:8300", Voter: true}},
		Stores:   []agentapi.StoreSpec{{Path: filepath.Join(r.dataPoint, "store"), Device: r.data}},
		SideDisk: &agentapi.SideDisk{Path: filepath.Join(r.sidePoint, "store"), Device: r.side},
	}).WithDefaults()
}

func (r *ratesRig) agent() *Agent {
	r.t.Helper()
	a, err := open(r.t.Context(), Options{Dir: filepath.Join(r.dir, "agent"), Binary: "/bin/false", Logger: hclog.NewNullLogger()})
	if err != nil {
		r.t.Fatal(err)
	}
	return a
}

// converge sends the spec and converges once.
func (r *ratesRig) converge(a *Agent) agentapi.Status {
	r.t.Helper()
	if _, err := a.acceptLocked(r.t.Context(), r.spec(), nil, false); err != nil {
		r.t.Fatal(err)
	}
	a.converge(true)
	if !a.convergeOnce(r.t.Context()) || len(a.problemsNow()) > 0 || !a.sup.State().Ready {
		r.t.Fatalf("%+v, ready %v", a.problemsNow(), a.sup.State().Ready)
	}
	return a.Status(r.t.Context())
}

// The disks are measured once before the first engine starts. They are not measured again by the same or a later agent,
// or after their device names change, and never while an engine has a store open. A replaced side disk is measured.
//
// The test fails without diskspeed's ratesRecord.of (every convergence measures) and without its engineUses.
func TestRates(t *testing.T) {
	r := newRatesRig(t)
	a := r.agent()
	// An engine that the agent does not know of has the store open.
	if _, problems := a.directoriesLocked(r.spec(), storesRecord{}, nodedir.EngineFiles{UID: -1, GID: -1}, false); len(problems) > 0 {
		t.Fatalf("%+v", problems)
	}
	lock, err := os.Create(filepath.Join(r.spec().Stores[0].Path, store.LockName))
	if err != nil {
		t.Fatal(err)
	}
	if err := unix.Flock(int(lock.Fd()), unix.LOCK_EX); err != nil {
		t.Fatal(err)
	}
	if got := r.converge(a).Rates; got != nil {
		t.Errorf("measured while an engine was running: %+v", got)
	}
	if err := lock.Close(); err != nil {
		t.Fatal(err)
	}

	begun := time.Now()
	st := r.converge(a)
	first := st.Rates
	if first == nil || len(first.Data) != 1 || first.Data[0].Path != r.spec().Stores[0].Path || first.Verdict == "" {
		t.Fatalf("%+v %+v", first, st.Problems)
	}
	for _, d := range append(first.Data, first.Side) {
		if d.IOPS <= 0 || d.BandwidthBytes <= 0 {
			t.Errorf("%+v", d)
		}
	}
	t.Logf("within %v: %s", time.Since(begun), first.Verdict)
	if got := r.converge(a).Rates; !cmp.Equal(first, got) {
		t.Errorf("measured again: %+v", got)
	}
	unmount(t, r.dataPoint)
	unmount(t, r.sidePoint)
	r.side, _ = loopDisk(t, r.dir, "side") // attach in reverse order to change the device names
	r.data, _ = loopDisk(t, r.dir, "data")
	if got := r.converge(r.agent()).Rates; !cmp.Equal(first, got) {
		t.Errorf("measured again by another agent: %+v", got)
	}
	r.side, r.sidePoint = loopDisk(t, r.dir, "side2")
	if got := r.converge(r.agent()).Rates; got == nil || got.At.Equal(first.At) || got.Side.Path != r.spec().SideDisk.Path {
		t.Errorf("another side: %+v", got)
	}
}

// The measurement of a hung disk times out. The engine may start, and the status reports the missing measurement until
// one succeeds.
func TestRatesOfHungDisk(t *testing.T) {
	t.Parallel()
	r := newRatesRig(t)
	a := r.agent()
	if _, problems := a.directoriesLocked(r.spec(), storesRecord{}, nodedir.EngineFiles{UID: -1, GID: -1}, false); len(problems) > 0 {
		t.Fatalf("%+v", problems)
	}
	point, err := os.Open(r.sidePoint)
	if err != nil {
		t.Fatal(err)
	}
	const freeze, thaw = 0xc0045877, 0xc0045878 // FIFREEZE, FITHAW
	if err := unix.IoctlSetInt(int(point.Fd()), freeze, 0); err != nil {
		t.Fatal(err)
	}
	released := sync.OnceFunc(func() {
		if err := errors.Join(unix.IoctlSetInt(int(point.Fd()), thaw, 0), point.Close()); err != nil {
			t.Error(err)
		}
		// Do returns only after the blocked measurement has finished.
		if err := a.disks.Do("rates of "+r.spec().SideDisk.Path, time.Minute, func() error { return nil }); err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(released)
	st := r.converge(a) // returns although the disk is still frozen
	if st.Rates != nil || !slices.ContainsFunc(st.Problems, func(p agentapi.Problem) bool { return p.What == "the disks were not measured" }) {
		t.Errorf("%+v %+v", st.Rates, st.Problems)
	}
	released()
	if st := r.converge(a); st.Rates == nil {
		t.Errorf("not measured after the thaw: %+v", st.Problems)
	}
}
