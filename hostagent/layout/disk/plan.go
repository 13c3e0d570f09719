// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package disk

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/blockdev"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/mountinfo"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/store"
)

// Plan is an ordered list of steps. It has no steps if the disks match the spec.
type Plan struct {
	Steps []Step `json:"steps"`
	// Mounts lists all mounts of the spec, including existing ones.
	Mounts []Mount `json:"mounts"`
	// Lost lists the fields of the disks whose store was lost and will be recreated.
	Lost []string `json:"lost,omitempty"`
	// Ephemeral has the refusals to expect once the cloud erases disks that are in use without AllowEphemeral.
	Ephemeral []*Refusal `json:"ephemeral,omitempty"`
	// MayBeEphemeral lists the disks that were selected without a match or AllowEphemeral, although the machine cannot tell
	// whether they are persistent. They are not refused, because most such disks are.
	MayBeEphemeral []Mount `json:"may_be_ephemeral,omitempty"`
}

// growSlack is how much smaller than its device a file system may be. Both ext4 and xfs omit a final group that would
// be too small to use.
const growSlack = 16 * mib

// Make compares a valid spec with the observed state. newUUID generates the UUIDs of new file systems. The error
// consists of refusals, and if any disk is refused, the whole plan is empty.
func Make(s Spec, m Machine, newUUID func() string) (Plan, error) {
	devices, err := choose(s, m)
	refusals := []error{err}
	plan := Plan{Steps: []Step{}, Mounts: []Mount{}}
	for i, want := range s.Disks {
		if devices[i] == nil {
			continue // refused above
		}
		p := planner{want: want, machine: m, dev: devices[i], content: m.Content[devices[i].KName]}
		if err := p.make(newUUID); err != nil {
			refusals = append(refusals, err)
			continue
		}
		plan.Steps = append(plan.Steps, p.steps...)
		plan.Mounts = append(plan.Mounts, p.mount())
		if p.lost {
			plan.Lost = append(plan.Lost, want.Field)
		}
		if !want.mayFormat(p.dev) {
			plan.Ephemeral = append(plan.Ephemeral, want.refuseEphemeral(p.dev))
		}
		if p.dev.MayBeEphemeral && want.Match.OnlyBlank && !want.AllowEphemeral {
			plan.MayBeEphemeral = append(plan.MayBeEphemeral, p.mount())
		}
	}
	if err := joined(refusals); err != nil {
		return Plan{}, err
	}
	return plan, nil
}

// joined joins the refusals in errs into one flat error.
func joined(errs []error) error {
	var all []error
	for _, err := range errs {
		for _, r := range Refusals(err) {
			all = append(all, r)
		}
	}
	return errors.Join(all...)
}

// planner plans one disk.
type planner struct {
	want    Disk
	machine Machine
	dev     *blockdev.Device
	content Content
	uuid    string
	steps   []Step
	lost    bool
}

func (p *planner) refuse(field, want, found, next string) error {
	return &Refusal{Field: p.want.Field + "." + field, Device: p.dev.Path, Want: want, Found: found, Next: next}
}

func (p *planner) add(s Step) {
	s.Field, s.Device, s.Number = p.want.Field, p.dev.Path, p.dev.MajMin()
	p.steps = append(p.steps, s)
}

func (p *planner) mount() Mount {
	return Mount{
		Field: p.want.Field, UUID: p.uuid, Device: p.dev.Path, Number: p.dev.MajMin(),
		Where: p.want.Mount, FSType: p.want.FSType, Options: p.want.options(),
	}
}

func (p *planner) make(newUUID func() string) error {
	if r := untouchable(p.dev, p.content); r != nil {
		r.Field = p.want.Field + "." + r.Field
		return r
	}
	if p.want.LocalSSD && !p.dev.LocalSSD() {
		return p.refuse("local_ssd", "a local SSD of the machine", "a disk of the model "+cmp.Or(p.dev.Model, "unknown"), "Specify the local SSD. Other disks are persistent, and are never reformatted automatically.")
	}
	if err := p.size(); err != nil {
		return err
	}
	top, mounted := p.machine.mountedAt(p.dev, p.want.Mount)
	if len(p.dev.MountPoints) > 0 && !mounted {
		return p.refuse("mount", p.want.Mount, "a device that is mounted on "+strings.Join(p.dev.MountPoints, ", "), "Unmount it, if it is the right one.")
	}
	made, err := p.filesystem(mounted, newUUID)
	if err != nil {
		return err
	}
	if mounted {
		if err := p.remount(top); err != nil {
			return err
		}
	} else if err := p.mountPoint(); err != nil {
		return err
	}
	if !made {
		if err := p.grow(); err != nil {
			return err
		}
	}
	return p.directories(mounted)
}

// untouchable returns a refusal if the device must never be modified, and nil otherwise.
func untouchable(d *blockdev.Device, c Content) *Refusal {
	refuse := func(want, found, next string) *Refusal {
		return &Refusal{Field: "match", Device: d.Path, Want: want, Found: found, Next: next}
	}
	switch {
	case d.Type == blockdev.TypeROM || d.Size == 0:
		return refuse("a disk with a medium", fmt.Sprintf("type %s, size %d", d.Type, d.Size), "Specify another device.")
	case d.ReadOnly:
		return refuse("a writable device", "a read-only device", "Attach the disk in read-write mode, or specify another device.")
	case len(d.Holders) > 0:
		return refuse("a device that no other device is built on", "one that holds "+strings.Join(d.Holders, ", "), "Specify the top-level device, or another one.")
	case len(d.Partitions) > 0:
		return refuse("a device without partitions", "the partitions "+strings.Join(d.Partitions, ", "), "Specify one of the partitions, or another device; a partition table is never removed.")
	case c.PartTable != "" || d.PartTableType != "":
		return refuse("a device without a partition table", "a table of the type "+cmp.Or(c.PartTable, d.PartTableType), "Specify another device; a partition table is never removed.")
	case slices.Contains(d.MountPoints, blockdev.Swap):
		return refuse("a device that is not in use", "one that is used as swap", "Specify another device.")
	case c.Err != "":
		r := refuse("a device whose contents can be identified", c.Err, "Repair the disk, or specify another device.")
		r.Unsure = true
		return r
	}
	return nil
}

func (p *planner) size() error {
	if least := limits[p.want.FSType].size; p.dev.Size < least {
		return p.refuse("fstype", fmt.Sprintf("%s or more for %s", bytesOf(least), p.want.FSType), bytesOf(p.dev.Size), "Attach a larger disk.")
	}
	if p.dev.Size < p.want.MinSize {
		return p.refuse("min_size", bytesOf(p.want.MinSize)+" or more", bytesOf(p.dev.Size), "Attach a larger disk.")
	}
	return nil
}

// filesystem plans what to do with the contents of the device, and reports whether a new file system will be created.
func (p *planner) filesystem(mounted bool, newUUID func() string) (made bool, err error) {
	w, found := p.want, p.content.Signature
	blank, half := found == Signature{}, found.Label == HalfMade && limits[found.Type].size > 0
	if !mounted && (blank || half || w.Wipe && w.WipeOnly.covers(found)) {
		if !w.mayFormat(p.dev) {
			return false, w.refuseEphemeral(p.dev)
		}
		p.lost = w.hadStore()
		switch {
		case !p.lost || w.Recreate && (blank || half):
		case w.Store.StoreID != "":
			return false, p.refuse("store.store_id", w.Store.StoreID, found.String()+", which would be reformatted", w.otherwise())
		default:
			return false, p.refuse("made", fmt.Sprintf("the %s labelled %q that was created earlier", w.FSType, w.Label), found.String()+", which would be reformatted", w.otherwise())
		}
		if !blank {
			p.add(Step{Do: Wipe, Signature: &found})
		}
		p.newFilesystem(newUUID)
		return true, nil
	}
	const next = "Specify another device. To destroy the contents of this one, specify its type and UUID in wipe."
	switch {
	case found.Type == w.FSType && found.Label == w.Label:
	case w.Wipe && !mounted:
		return false, p.refuse("wipe_only", w.WipeOnly.String(), found.String(), "wipe destroys only the file system that it specifies.")
	case found.Type != w.FSType:
		return false, p.refuse("fstype", w.FSType, found.String(), next)
	default:
		return false, p.refuse("label", fmt.Sprintf("%q", w.Label), fmt.Sprintf("%q", found.Label), next)
	}
	p.uuid = found.UUID
	if err := p.unique(); err != nil {
		return false, err
	}
	// An interrupted creation leaves an empty file system.
	p.lost = w.hadStore() && w.Recreate && p.content.empty()
	strange := w.Store != nil && w.Store.StoreID == "" && len(p.content.Beside) > 0
	if mounted || p.content.Store != nil || p.content.StoreErr != "" || strange {
		return false, sameStore(p.want, p.dev.Path, p.content)
	}
	return false, nil // the store may be in an unreplayed journal, so it is checked after mounting
}

// hadStore reports whether the disk previously held a store.
func (d Disk) hadStore() bool { return d.Store != nil && (d.Store.StoreID != "" || d.Made) }

// covers reports whether a wipe of signature w may destroy found.
func (w *Signature) covers(found Signature) bool {
	return w.Type == found.Type && w.UUID == found.UUID && (w.Label == "" || w.Label == found.Label)
}

func (p *planner) newFilesystem(newUUID func() string) {
	p.uuid = newUUID()
	p.add(Step{Do: MakeFS, FSType: p.want.FSType, UUID: p.uuid, Size: p.dev.Size})
	p.add(Step{Do: Label, FSType: p.want.FSType, UUID: p.uuid, Label: p.want.Label})
}

// unique refuses a file system that exists on two devices, because a mount by UUID or label could pick either.
func (p *planner) unique() error {
	if p.uuid == "" {
		return p.refuse("match", "a file system with a UUID", "one without", "Assign one with tune2fs -U or xfs_admin -U.")
	}
	for i := range p.machine.Devices {
		o := &p.machine.Devices[i]
		s := Signature{Type: o.FSType, Label: o.Label, UUID: o.UUID}
		if c, ok := p.machine.Content[o.KName]; ok {
			s = c.Signature
		}
		if o.KName != p.dev.KName && s.UUID == p.uuid {
			return p.refuse("match", "a file system that is on only one device", fmt.Sprintf("UUID %s also on %s", p.uuid, o.Path), "Detach the copy, or give it another UUID.")
		}
	}
	return nil
}

// sameStore refuses a store of another cluster or node, as after disks were swapped. It also refuses a file system from
// which the expected store is missing.
func sameStore(w Disk, device string, c Content) error {
	refuse := func(field, want, found, next string) error {
		return &Refusal{Field: w.Field + "." + field, Device: device, Want: want, Found: found, Next: next}
	}
	if w.Store == nil {
		return nil
	}
	if c.StoreErr != "" {
		return refuse("store", "the identity of a store in "+w.StoreDir, c.StoreErr, "Restore "+store.FileName+" from a copy; do not create a new one next to an existing log.")
	}
	want, got := *w.Store, c.Store
	if got == nil {
		if want.StoreID != "" && (!w.Recreate || !c.empty()) {
			return refuse("store.store_id", want.StoreID, "no store in "+w.StoreDir, w.otherwise())
		}
		if len(c.Beside) > 0 {
			return refuse("match", "a file system with a store of this node in "+w.StoreDir+", or an empty one", summarizeNames(c.Beside),
				"Specify another device: all clusters use the same label. Empty the file system manually if its contents are not needed.")
		}
		return nil
	}
	if got.Is(want.StoreID) {
		want.StoreID = ""
	}
	for _, f := range []struct{ name, want, got string }{
		{"cluster_id", want.ClusterID, got.ClusterID},
		{"cluster", want.Cluster, got.Cluster},
		{"node", want.Node, got.Node},
		{"node_id", want.NodeID, got.NodeID},
		{"store_id", want.StoreID, got.StoreID},
	} {
		if f.want != "" && f.want != f.got {
			return refuse("store."+f.name, f.want, f.got, "Attach this node's own disk; disks may have been swapped.")
		}
	}
	return nil
}

func (p *planner) mountPoint() error {
	where := p.want.Mount
	if other, ok := p.machine.at(where); ok {
		return p.refuse("mount", "only this device mounted on "+where, fmt.Sprintf("%s (%s, %s)", other.Source, other.MajMin(), other.FSType), "Unmount it, or specify another mount point.")
	}
	point := p.machine.Points[where]
	if point.Err != "" {
		return p.refuse("mount", "an empty directory "+where+", or none", point.Err, "Empty it manually if it is not needed, or specify another mount point.")
	}
	if point.Missing {
		p.add(Step{Do: MountPoint, Path: where})
	}
	m := p.mount()
	p.add(Step{Do: MountFS, Mount: &m, want: p.want})
	return nil
}

// switches are the mount options that appear verbatim in the mount table.
var switches = []string{"noatime", "relatime", "nodev", "nosuid", "noexec"}

func (p *planner) remount(m mountinfo.Mount) error {
	if m.ReadOnly() {
		return p.refuse("mount", "a read-write mount on "+p.want.Mount, "a read-only mount, which can result from a file system error", "Check the kernel log and the file system, and mount it again.")
	}
	has := strings.Split(m.Options, ",")
	for _, o := range p.want.options() {
		if slices.Contains(switches, o) && !slices.Contains(has, o) {
			mount := p.mount()
			p.add(Step{Do: Remount, Mount: &mount})
			break
		}
	}
	return nil
}

func (p *planner) grow() error {
	switch size := p.content.FSSize; {
	case size == 0:
		return p.refuse("match", "a file system that reports its size", "one that does not", "Check the file system.")
	case size > p.dev.Size:
		return p.refuse("match", "a device as large as its file system, "+bytesOf(size), bytesOf(p.dev.Size), "Restore the disk to its previous size.")
	case p.dev.Size-size >= growSlack:
		p.add(Step{Do: Grow, FSType: p.want.FSType, Path: p.want.Mount, From: size, Size: p.dev.Size})
	}
	return nil
}

func (p *planner) directories(mounted bool) error {
	for i, d := range p.want.Directories {
		if got, ok := p.machine.Points[p.want.Mount].Dirs[d.Path]; mounted && ok && !got.Missing {
			if got.NotDir {
				return p.refuse(fmt.Sprintf("directories.%d.path", i), "a directory", "another type of file, "+d.Path, "Remove it, or specify another path.")
			}
			if got.UID == d.UID && got.GID == d.GID && got.Mode == d.Mode {
				continue
			}
		}
		p.add(Step{Do: MakeDir, Path: filepath.Join(p.want.Mount, d.Path), Root: p.want.Mount, Directory: &d})
	}
	return nil
}
