// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agent

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/blockdev"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/internal/nodedir"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/layout/disk"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/units"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/mountinfo"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/store"
)

// Timeouts for disk operations.
const (
	inspectDisksTimeout = 30 * time.Second // for inspecting all disks while a request waits
	applyDisks          = 30 * time.Minute // for creating and growing file systems
	mountsWait          = 100 * time.Second
)

// allDisksKey is the key that serializes the operations that involve all disks.
const allDisksKey = "the node's disks"

// diskSpec converts the disks of a node spec to a disk.Spec. uid and gid identify the engine's user. recreate allows lost
// stores to be recreated.
//
// The file systems of stores are labeled hf-data1, hf-data2 and so on, and a store's identity file names its owner. A
// side disk has no identity file, so its label is specific to the node.
func diskSpec(spec *agentapi.Spec, stores storesRecord, uid, gid int, recreate bool) disk.Spec {
	s := disk.Spec{Disks: []disk.Disk{}}
	add := func(field, path, label string, want *agentapi.Disk, id *store.Identity) *disk.Disk {
		if want == nil {
			return &disk.Disk{}
		}
		rel, err := filepath.Rel(want.Mount, path)
		if err != nil {
			rel = "" // Validate has excluded this case; disk.Spec.Validate rejects ""
		}
		d := disk.Disk{
			Field: field + ".disk", FSType: want.FileSystem, Label: label, Mount: want.Mount, MinSize: uint64(want.MinSizeBytes),
			Match: disk.Match{
				Name: want.Match.Name, Serial: want.Match.Serial, WWN: want.Match.WWN, ByID: want.Match.ByID, Size: uint64(want.Match.SizeBytes),
				Link: want.Match.Link, EBSVolumeID: want.Match.EBSVolumeID, AzureLUN: want.Match.AzureLUN,
			},
			Directories: []disk.Directory{{Path: rel, UID: uid, GID: gid, Mode: 0o700}},
			Made:        want.Made, LocalSSD: want.LocalSSD, AllowEphemeral: want.AllowEphemeral,
		}
		if want.Match == (agentapi.DiskMatch{}) {
			d.Match = disk.Match{OnlyBlank: true, MinSize: uint64(want.MinSizeBytes)}
		}
		if want.Wipe != nil {
			d.Wipe, d.WipeOnly = true, &disk.Signature{Type: want.Wipe.Type, UUID: want.Wipe.UUID}
		}
		if id != nil {
			d.Store, d.StoreDir = id, rel
		}
		s.Disks = append(s.Disks, d)
		return &s.Disks[len(s.Disks)-1]
	}
	for i, st := range spec.Stores {
		d := add(fmt.Sprintf("stores.%d", i), st.Path, fmt.Sprintf("hf-data%d", i+1), st.Disk, identity(spec, stores, i))
		d.Recreate, d.Otherwise = mayReplace(spec, i, recreate)
	}
	if spec.SideDisk != nil {
		add(sideField, spec.SideDisk.Path, sideLabel(spec.Cluster.ID, spec.Node), spec.SideDisk.Disk, nil)
	}
	return s
}

// sideLabel returns the label of a node's side disk. It differs for each cluster and node, and fits XFS's length limit.
func sideLabel(clusterID, node string) string {
	sum := sha256.Sum256([]byte(clusterID + "/" + node))
	return "hfs-" + hex.EncodeToString(sum[:4])
}

func (a *Agent) diskHost() disk.Host {
	return disk.Host{Roots: blockdev.Host(), StateDir: a.opts.Dir, Mounter: unitMounter{}}
}

// planDisks returns the plan for the disks without changing anything.
func (a *Agent) planDisks(ctx context.Context, s disk.Spec) (disk.Plan, error) {
	return bounded(&a.disks, allDisksKey, inspectDisksTimeout, func() (disk.Plan, error) { return disk.Dry(ctx, a.diskHost(), s) })
}

// bounded runs f, which may block on the disks of subject, and waits at most bound for it. After a timeout, f keeps
// running.
func bounded[T any](b bounder, subject string, bound time.Duration, f func() (T, error)) (T, error) {
	result := make(chan T, 1) // avoids a data race with a result that arrives after the timeout
	err := b.Do(subject, bound, func() error {
		v, err := f()
		result <- v
		return err
	})
	select {
	case v := <-result:
		return v, err
	default:
		var none T
		return none, err
	}
}

type bounder interface {
	Do(subject string, bound time.Duration, f func() error) error
}

// disksLocked reconciles the disks with the spec and returns their mounts.
//
// If the node has converged before and only its side disk fails, the engine may start. It serves without a side disk
// that it does not need, and refuses to start without one that it needs (rule 8 of package failover).
func (a *Agent) disksLocked(ctx context.Context, c *convergence, spec *agentapi.Spec, stores storesRecord, at nodedir.EngineFiles) ([]disk.Mount, []agentapi.Problem) {
	s := diskSpec(spec, stores, at.UID, at.GID, c.mayReplace(spec))
	if !a.opts.Systemd || len(s.Disks) == 0 {
		return nil, nil
	}
	c.inspecting(agentapi.PartDisks, "inspect the disks")
	waitForMounts(ctx, units.Local{}, s)
	plan, err := a.planDisks(ctx, s)
	if err == nil {
		grows := slices.ContainsFunc(plan.Steps, func(s disk.Step) bool { return s.Do == disk.Grow })
		plan, err = a.applyDisks(ctx, c, s, plan)
		a.growth.note(c, grows, err)
	}
	if err == nil {
		return plan.Mounts, nil
	}
	if rest, ok := withoutSide(s); ok && len(stores.Stores) > 0 {
		plan, restErr := a.planDisks(ctx, rest)
		if restErr == nil && onlyMounts(plan) {
			_, restErr = a.applyDisks(ctx, c, rest, plan)
			c.onlySideMissing = restErr == nil
		}
	}
	return nil, diskProblems(err)
}

// growth has the failure of the last attempt to grow a file system. Only the convergence loop accesses it.
type growth struct{ failure []agentapi.Problem }

// note records the outcome of a convergence's work on the disks. A retry omits the growing and succeeds, so it repeats the failure
// for as long as a file system is too small. Otherwise the cause would disappear from the status within seconds.
func (g *growth) note(c *convergence, due bool, err error) {
	switch {
	case !due, c.asked && err == nil:
		g.failure = nil
	case c.asked:
		g.failure = diskProblems(err)
	case err == nil && g.failure != nil:
		c.nonBlocking = append(c.nonBlocking, g.failure...)
		c.again = true
	}
}

func (a *Agent) applyDisks(ctx context.Context, c *convergence, s disk.Spec, plan disk.Plan) (disk.Plan, error) {
	if len(plan.Steps) == 0 {
		return plan, nil
	}
	host := a.diskHost()
	host.NoGrow = !c.asked
	host.Note = func(step disk.Step) {
		o := diskOperation(step)
		a.log.Info("disks", "step", o.Text)
		c.doing(o)
	}
	return bounded(&a.disks, allDisksKey, applyDisks, func() (disk.Plan, error) { return disk.Apply(ctx, host, s) })
}

// withoutSide returns only the disks of the stores. ok is true if s has both store disks and a side disk.
func withoutSide(s disk.Spec) (rest disk.Spec, ok bool) {
	rest = disk.Spec{Disks: slices.DeleteFunc(slices.Clone(s.Disks), func(d disk.Disk) bool { return d.Field == sideField+".disk" })}
	return rest, len(rest.Disks) > 0 && len(rest.Disks) < len(s.Disks)
}

// onlyMounts reports whether a plan only mounts. A plan that omits the side disk must not format anything, because it
// could mistake a blank side disk for a store's disk.
func onlyMounts(p disk.Plan) bool {
	return !slices.ContainsFunc(p.Steps, func(s disk.Step) bool { return s.Do != disk.MountFS && s.Do != disk.MountPoint })
}

// waitForMounts waits for mount jobs that systemd has started, for example at boot, because probing a device would
// interfere with mounting it. The file system of a local SSD may be permanently gone, and systemd waits a long time for
// it, so such a mount is awaited only if its device exists.
func waitForMounts(ctx context.Context, sys units.System, s disk.Spec) {
	ctx, cancel := context.WithTimeout(ctx, mountsWait)
	defer cancel()
	argv := []string{"systemctl", "show", "--property=Job", "--"}
	for _, d := range s.Disks {
		if name := units.MountName(d.Mount); !d.LocalSSD || mountDeviceExists(ctx, sys, name) {
			argv = append(argv, name)
		}
	}
	if len(argv) == 4 {
		return
	}
	for {
		out, err := sys.Run(ctx, argv...)
		if err != nil || !hasPendingJob(out) {
			return // the mount step reports any failure
		}
		if !retry.Sleep(ctx, time.Second) {
			return
		}
	}
}

// mountDeviceExists reports whether the device of a mount unit exists. It returns false if the unit has not been written yet.
func mountDeviceExists(ctx context.Context, sys units.System, mount string) bool {
	out, err := sys.Run(ctx, "systemctl", "show", "--property=What", "--value", "--", mount)
	if err != nil {
		return false
	}
	_, err = os.Stat(strings.TrimSpace(out))
	return err == nil
}

// hasPendingJob reports whether the output of systemctl show lists a pending job, as in "Job=812". The value is empty or 0 for
// a unit without a job.
func hasPendingJob(show string) bool {
	for line := range strings.Lines(show) {
		if job, ok := strings.CutPrefix(strings.TrimSpace(line), "Job="); ok && job != "" && job != "0" {
			return true
		}
	}
	return false
}

// unitMounter mounts through systemd mount units, so that mounts survive a reboot.
type unitMounter struct{}

// install creates or updates a mount unit and activates it.
func (unitMounter) install(ctx context.Context, m disk.Mount) (name string, err error) {
	set, err := units.MakeMount(m.Field, units.Disk{Path: m.Where, UUID: m.UUID, FSType: m.FSType})
	if err != nil {
		return "", err
	}
	var sys units.Local
	is, err := sys.Observe(ctx, set)
	if err != nil {
		return "", err
	}
	actions, err := units.MakePlan(set, is)
	if err != nil {
		return "", err
	}
	return units.MountName(m.Where), units.Do(ctx, sys, actions, nil)
}

// Mount implements disk.Mounter.
func (u unitMounter) Mount(ctx context.Context, m disk.Mount) error {
	// The file system may have just been created. The unit waits for udev's by-uuid link, and udev may have probed the
	// device too early.
	if _, err := (units.Local{}).Run(ctx, "udevadm", "trigger", "--action=change", "--settle", m.Device); err != nil {
		return err
	}
	_, err := u.install(ctx, m)
	return err
}

// Remount implements disk.Mounter.
func (u unitMounter) Remount(ctx context.Context, m disk.Mount) error {
	name, err := u.install(ctx, m)
	if err != nil {
		return err
	}
	_, err = units.Local{}.Run(ctx, "systemctl", "reload", name)
	return err
}

// Unmount implements disk.Mounter.
func (unitMounter) Unmount(ctx context.Context, m disk.Mount) error {
	return units.RemoveMount(ctx, units.Local{}, m.Where)
}

// diskOperation describes a step for display.
func diskOperation(s disk.Step) agentapi.Operation {
	o := agentapi.Operation{Part: agentapi.PartDisks, Field: strings.TrimSuffix(s.Field, ".disk"), Text: s.String()}
	if s.Do == disk.MakeDir {
		o.Text = fmt.Sprintf("directory %s for the user %s, mode %s", s.Path, units.DefaultUser, s.Directory.Mode)
	}
	return o
}

// diskOperations describes steps for display, omitting the substeps of creating and mounting a file system.
func diskOperations(steps []disk.Step) []agentapi.Operation {
	var all []agentapi.Operation
	for _, s := range steps {
		if s.Do != disk.Label && s.Do != disk.MountPoint {
			all = append(all, diskOperation(s))
		}
	}
	return all
}

// ephemeralProblems warns about the disks in use that are ephemeral without consent, or may be.
func ephemeralProblems(p disk.Plan) (all []agentapi.Problem) {
	for _, r := range p.Ephemeral {
		all = append(all, agentapi.Problem{What: "the disk of " + strings.TrimSuffix(r.Field, ".disk.match") + " is ephemeral",
			Why: r.Device + " is " + r.Found, Next: r.Next, At: time.Now(), Beside: true})
	}
	for _, m := range p.MayBeEphemeral {
		all = append(all, agentapi.Problem{
			What: "the disk of " + strings.TrimSuffix(m.Field, ".disk") + " may be ephemeral",
			Why:  m.Device + " was selected without a match, and a Xen-based EC2 instance cannot tell EBS from its instance store, which is erased when the machine stops",
			Next: fmt.Sprintf("If it is an EBS volume, set the disk's match = { name = %q }. Otherwise replace the disk, or set allow_ephemeral = true.", filepath.Base(m.Device)),
			At:   time.Now(), Beside: true,
		})
	}
	return all
}

// specFields translates the field names of package disk to those of the node spec.
var specFields = strings.NewReplacer(".disk.fstype", ".disk.filesystem", ".disk.min_size", ".disk.min_size_bytes", ".disk.wipe_only", ".disk.wipe")

// refusalOf combines refusals from package disk into one error that uses the node spec's field names.
func refusalOf(refusals ...*disk.Refusal) *problem.Cause {
	var all *problem.Cause
	for _, r := range refusals {
		field := specFields.Replace(r.Field)
		owner, _, _ := strings.Cut(field, ".disk")
		why := fmt.Sprintf("%s: want %s, found %s", field, r.Want, r.Found)
		if r.Device != "" {
			why = fmt.Sprintf("%s: %s: want %s, found %s", r.Device, field, r.Want, r.Found)
		}
		if all == nil {
			all = &problem.Cause{What: "the disk of " + owner + " is refused, and this step changed nothing", Why: why, Next: r.Next, Field: field, DiskAbsent: r.Absent}
			continue
		}
		all.DiskAbsent = all.DiskAbsent && r.Absent
		all.What, all.Why = "disks are refused, and this step changed nothing", all.Why+"; "+why
		if !strings.Contains(all.Next, r.Next) {
			all.Next += " " + r.Next
		}
	}
	return all
}

// diskProblems converts an error from package disk to status problems.
func diskProblems(err error) []agentapi.Problem {
	var problems []agentapi.Problem
	for _, r := range disk.Refusals(err) {
		problems = append(problems, problemOf("", refusalOf(r), ""))
	}
	switch {
	case len(problems) > 0:
	case errors.Is(err, disk.ErrBusy):
		problems = append(problems, problemOf("the disks are not ready", err, "The agent continues when the operation completes."))
	default:
		problems = append(problems, problemOf("the disks are not ready", err, "Check the disks and the agent's log; the agent keeps retrying."))
	}
	return problems
}

// An unplugged disk is unmounted unless a process has files open on it. systemd tries to unmount only once, and the
// engine keeps running without its side disk. The stale mount would block the mount point when the disk returns, so the
// agent detaches it. It does so only if the kernel no longer knows the device, because a disk that still exists may
// hold the only copy of some data.

// detachDead detaches the side disk's mount if the device is gone.
func (a *Agent) detachDead(spec *agentapi.Spec) {
	if !a.opts.Systemd || spec == nil {
		return
	}
	table, err := mountinfo.Read()
	if err != nil {
		return // the check for missing mounts ignores this error too
	}
	point, dead := deadSide(table, spec, func(number string) bool {
		_, err := os.Lstat("/sys/dev/block/" + number)
		return !errors.Is(err, fs.ErrNotExist)
	})
	if !dead {
		return
	}
	if err := unix.Unmount(point, unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW); err != nil {
		a.log.Error("cannot unmount a missing disk", "mount", point, "error", err)
		return
	}
	a.log.Warn("the side disk is missing and was unmounted", "mount", point)
}

// deadSide returns the side disk's mount point, and whether it is mounted from a device for which known returns false.
func deadSide(table mountinfo.Table, spec *agentapi.Spec, known func(number string) bool) (point string, dead bool) {
	if spec.SideDisk == nil || spec.SideDisk.Disk == nil {
		return "", false
	}
	m, ok := table.Of(spec.SideDisk.Disk.Mount)
	return m.Point, ok && m.Point == spec.SideDisk.Disk.Mount && !known(m.MajMin())
}
