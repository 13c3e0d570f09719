// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/hardware"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/machines"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// These errors explain why existing resources cannot be changed into the desired ones.
var (
	ErrDiskLost        = errors.New("the node's disk no longer exists")
	errKind            = platform.ImmutableError("the type of a disk cannot be changed")
	errMoved           = platform.ImmutableError("a machine and its disks cannot be moved")
	errForeign         = errors.New("the disk is attached to a machine that is not the node's")
	errTwice           = errors.New("two resources have the same identifying labels")
	ErrOtherCluster    = errors.New("it belongs to another cluster")
	ErrPartlyDestroyed = errors.New("the cluster is partially destroyed")
)

// PlanFor computes the plan. have must contain only resources with the cluster's name. All obstacles are reported in
// one error, and the plan must then not be executed.
func PlanFor(want Wanted, have Observed) (Plan, error) {
	var p Plan
	var all Problems
	if have.Destroying() {
		return p, &problem.Cause{What: "the cluster cannot be repaired", Err: ErrPartlyDestroyed, Next: "Finish destroying it; some of its data may already be deleted."}
	}
	for _, id := range have.ids() {
		if id != want.ID {
			all.Add(&problem.Cause{What: "the cluster's name is taken in the project", Err: fmt.Errorf("%w: %s", ErrOtherCluster, id),
				Next: "Use another name, or import that cluster. This step changed nothing."})
		}
	}
	have = have.Of(want.ID)
	if err := all.Join(conflictSummary); err != nil {
		return p, err
	}
	var widen, narrow Task
	if want.KeepsRules {
		want.Firewalls = have.Firewalls
	} else {
		widen, narrow = planRules(want.Firewalls, have, want.Lagging(have))
	}
	if len(widen.Stages) > 0 {
		p.Parallel = append(p.Parallel, widen)
	}
	p.Narrow = narrowingTasks(narrow, want, have)
	kept := whyNotRecreate(want, have)
	owners := have.Owners()
	for _, n := range want.Nodes {
		if have.hides(n.Name, n.Instance.Zone, n.Known) {
			continue // Ensure reports hidden nodes
		}
		if taken := have.conflicts(want.ID, n); len(taken) > 0 {
			all = append(all, taken...)
			continue
		}
		if err := platform.CheckPool(n.Name, owners[n.Name].Pool, n.Instance.Labels[LabelPool]); err != nil {
			all.Add(platform.NodeError{Node: n.Name, Err: err})
			continue
		}
		n.Disks = have.withOwnership(n.Disks)
		n = n.withKeyDefault(have)
		t, serial, late, wrong := planNode(n, have, kept)
		planGroup(&t, &serial, n, have)
		for _, err := range wrong {
			all.Add(platform.NodeError{Node: n.Name, Err: err})
		}
		if len(t.Stages) > 0 {
			p.Parallel = append(p.Parallel, t)
		}
		if len(serial.Stages) > 0 {
			p.Serial = append(p.Serial, serial)
		}
		if !serial.Replaces() {
			p.Serial = append(p.Serial, planReboot(n, have)...)
		}
		p.Logins = append(p.Logins, planLogin(n, want.Firewalls, have)...)
		if len(late.Stages) > 0 {
			p.Late = append(p.Late, late)
		}
	}
	return p, all.Join(conflictSummary)
}

const conflictSummary = "existing resources in the project conflict with the cluster"

// planNode plans the tasks of one node. The parameter kept is the reason, if any, not to recreate a lost data disk.
func planNode(want WantedNode, have Observed, kept string) (t, serial, late Task, wrong Problems) {
	t, serial, late = Task{Node: want.Name}, Task{Node: want.Name}, Task{Node: want.Name}
	machine, disks, err := have.partsOf(want.Name)
	if err != nil {
		return t, serial, late, Problems{err}
	}
	if waits := transient(machine, disks); len(waits) > 0 {
		t.Then(waits...) // the next round observes the outcome
		return t, serial, late, nil
	}
	for _, a := range slices.Backward(deleteMisplacedDisks(want, machine, disks, have.reservedZone(want.Name) != "")) { // the first disk holds the evidence, so delete it last
		t.Then(a)
	}
	if wrong := check(want, machine, disks, kept); len(wrong) > 0 {
		return t, serial, late, wrong
	}
	address := addressKnown(want, machine, disks)
	first := planDisks(want, machine, disks, address)
	if machine != nil {
		first = append(first, planAddress(want.Instance.Labels[LabelCluster], *machine, have)...)
		boot, ok := disks[BootRole]
		if machine.BootType = boot.Kind.Type; ok && replaced(want.Instance, *machine) == "" {
			first = append(first, planBootDisk(want.Instance, boot)...)
		} else if ok && boot.StoredLabels != nil { // the boot disk may outlive the machine that proves its owner
			first = append(first, restoreLabels(boot))
		}
	}
	t.Then(first...)
	late.Then(surplus(want, machine, disks)...)
	next := want.Instance
	next.Disks = want.attachmentsWithKeys(disks)
	next.Address = cmp.Or(address, addressReserved(want, have.Reserved))
	next.Reserved = slices.ContainsFunc(have.AllReserved, func(a Address) bool { return a.IP == next.Address })
	if machine == nil {
		t.Then(Action{Do: CreateInstance, Name: next.Name, Instance: next})
		return t, serial, late, nil
	}
	planInstance(&t, &serial, next, *machine)
	return t, serial, late, nil
}

// partsOf returns a node's machine, or nil, and its disks by role.
func (o Observed) partsOf(name string) (*Instance, map[string]Disk, error) {
	var machine *Instance
	disks := map[string]Disk{}
	twice := func(a, b string) error {
		return &problem.Cause{What: "the node's resources are ambiguous", Err: fmt.Errorf("%w: %s and %s", errTwice, a, b),
			Next: "Remove the labels that start with holdfast- from the one that does not belong to the cluster. This step changed nothing."}
	}
	for _, i := range o.Instances {
		if i.Node() != name {
			continue
		}
		if machine != nil {
			return nil, nil, twice(machine.Zone+"/"+machine.Name, i.Zone+"/"+i.Name)
		}
		machine = &i
	}
	for _, d := range o.Disks {
		if d.Node() != name {
			continue
		}
		if other, ok := disks[d.Role()]; ok {
			return nil, nil, twice(other.Zone+"/"+other.Name, d.Zone+"/"+d.Name)
		}
		disks[d.Role()] = d
	}
	return machine, disks, nil
}

// deleteMisplacedDisks returns actions that delete the blank disks of a node that has never had a machine and is now wanted in
// another zone. It removes them from disks, so that they are recreated in the new zone.
func deleteMisplacedDisks(want WantedNode, machine *Instance, disks map[string]Disk, reserved bool) []Action {
	if machine != nil || len(want.Disks) == 0 {
		return nil
	}
	// A disk may count as used even though its machine was never created for lack of capacity.
	e := Evidence{Ground: Blank, NeverRan: !want.Known && !reserved && disks[want.Disks[0].Role()].Labels[LabelState] == Unstarted}
	var out []Action
	for _, w := range want.Disks {
		d, ok := disks[w.Role()]
		if ok && d.Zone != w.Zone && (!d.Used || e.NeverRan) && d.User == "" {
			out = append(out, Action{Do: DeleteDisk, Name: d.Name, Why: "it is blank, and in " + d.Zone, Disk: d, Evidence: e})
			delete(disks, w.Role())
		}
	}
	return out
}

// planDisks returns the changes to a node's disks, which can run concurrently. A boot disk without a machine is
// deleted.
func planDisks(want WantedNode, machine *Instance, disks map[string]Disk, address string) []Action {
	var out []Action
	anew := lost(want, machine, disks)
	missing := slices.ContainsFunc(want.Disks, func(w Disk) bool { _, ok := disks[w.Role()]; return !ok })
	for i, w := range want.Disks {
		d, ok := disks[w.Role()]
		if i == 0 { // recording the address on one disk is enough
			w.Labels = With(w.Labels, LabelAddress, AddressLabel(address))
		}
		if i == 0 && machine == nil && !want.Known && (!ok && len(anew) == 0 || d.Labels[LabelState] == Unstarted) {
			w.Labels = With(w.Labels, LabelState, Unstarted)
		}
		if ok && missing { // keep the old count until a new disk exists, or it would count as lost
			w.Labels = With(w.Labels, LabelStores, d.Labels[LabelStores])
		}
		if !ok {
			why := KindText(w.Kind, w.SizeGB)
			if slices.ContainsFunc(anew, func(l Disk) bool { return l.Name == w.Name }) {
				why += "; " + map[bool]string{true: "in place of the local SSD", false: "the previous one is lost"}[machine != nil && machine.Local()]
			}
			out = append(out, Action{Do: CreateDisk, Name: w.Name, Why: why, Disk: w})
			continue
		}
		if w.Labels = With(w.Labels, LabelOwnership, d.Labels[LabelOwnership]); d.Labels[LabelOwnership] == "" {
			delete(w.Labels, LabelOwnership) // an existing disk keeps its ownership label as it is
		}
		w.Labels = withForeignLabels(w.Labels, d.actual(), want.Instance.RetiredLabels)
		w.Fingerprint = d.Fingerprint
		w = w.fittedTo(d)
		grows := w.SizeGB > d.SizeGB
		why, more := tuned(w.Kind, d.Kind), fmt.Sprintf("%d → %d GB", d.SizeGB, w.SizeGB)
		// Google allows one change to a Hyperdisk every few hours, so size and performance change in a single call.
		// Labels follow in the next round.
		switch {
		case grows && why != "":
			out = append(out, Action{Do: TuneDisk, Name: w.Name, Why: more + ", " + why, Disk: w, Grows: true})
		case grows:
			out = append(out, Action{Do: GrowDisk, Name: w.Name, Why: more, Disk: w})
		case why != "":
			out = append(out, Action{Do: TuneDisk, Name: w.Name, Why: why, Disk: w})
		case !maps.Equal(w.Labels, d.actual()):
			out = append(out, relabeling(Action{Do: LabelDisks, Name: w.Name, Disk: w}, w.Labels, d.actual()))
		}
	}
	if d, ok := disks[BootRole]; ok && machine == nil && d.User == "" {
		out = append(out, Action{Do: DeleteDisk, Name: d.Name, Why: "its machine no longer exists", Disk: d, Evidence: Evidence{Ground: Orphaned}})
	}
	return out
}

// KindText describes a disk's kind and size.
func KindText(k machines.Disk, sizeGB int64) string {
	s := fmt.Sprintf("%s, %d GB", k.Type, sizeGB)
	if k.IOPS != 0 {
		s += fmt.Sprintf(", %d IOPS", k.IOPS)
	}
	if k.ThroughputMiBs != 0 {
		s += fmt.Sprintf(", %d MiB/s", k.ThroughputMiBs)
	}
	return s
}

// tuned describes the differences in provisioned performance. Values that are not configured are ignored.
func tuned(want, have machines.Disk) string {
	var out []string
	if want.IOPS != 0 && want.IOPS != have.IOPS {
		out = append(out, fmt.Sprintf("%d → %d IOPS", have.IOPS, want.IOPS))
	}
	if want.ThroughputMiBs != 0 && want.ThroughputMiBs != have.ThroughputMiBs {
		out = append(out, fmt.Sprintf("%d → %d MiB/s", have.ThroughputMiBs, want.ThroughputMiBs))
	}
	return strings.Join(out, ", ")
}

// replaced describes the difference that requires replacing the machine, or returns the empty string. The replacement
// keeps the address and the data and side disks.
func replaced(want, have Instance) string {
	switch {
	case want.Local() != have.Local():
		return "data: " + have.dataOn() + " → " + want.dataOn()
	case have.Image != "" && want.Image != have.Image:
		return "image " + have.Image + " → " + want.Image
	case want.MachineType != have.MachineType && !hardware.CanChangeType(have.MachineType, want.MachineType, have.SSDs):
		return "machine type " + have.MachineType + " → " + want.MachineType
	case want.Recreated.Due(have.Recreated):
		return "recreate_trigger has changed"
	}
	return fixedDrift(want, have)
}

// planInstance plans the changes to an existing machine. Changes that need no stop come first, and disks are attached
// before the machine starts.
func planInstance(t, serial *Task, want, have Instance) {
	want = want.keepingKeysOf(have)
	want.Labels = withForeignLabels(want.Labels, have.actual(), want.RetiredLabels)
	want.Tags = union(have.Tags, want.Tags) // see widen.go
	want.Recreated = cmp.Or(want.Recreated, have.Recreated)
	want.Metadata = metadataWithRebootRecord(want, have)
	at := func(do Verb, why string) Action {
		i := want
		i.LabelFingerprint, i.TagFingerprint, i.MetadataFingerprint, i.OtherMetadata, i.ID = have.LabelFingerprint, have.TagFingerprint, have.MetadataFingerprint, have.OtherMetadata, have.ID
		i.Scheduling = have.Scheduling
		return Action{Do: do, Name: have.Name, Why: why, Instance: i}
	}
	if have.suspended() { // a suspended machine accepts no other change
		t.Then(at(ResumeInstance, ""))
		return
	}
	if why := replaced(want, have); why != "" {
		if have.Protected {
			serial.Then(at(Unprotect, ""))
		}
		for _, d := range have.Disks {
			if !d.Boot && d.AutoDelete {
				a := at(KeepDisk, d.Disk)
				a.Attachment = d
				serial.Then(a)
			}
		}
		remove := at(DeleteInstance, why)
		remove.Evidence.Ground = Superseded
		serial.Then(remove)
		create := at(CreateInstance, "")
		create.Instance.Address = have.Address
		serial.Then(create)
		return
	}
	want = want.WithLoginOf(have) // planLogin changes it
	for _, w := range want.Disks {
		n := slices.IndexFunc(have.Disks, func(a Attachment) bool { return a.Disk == w.Disk })
		switch {
		case n < 0:
			a := at(AttachDisk, w.Disk)
			a.Attachment = w
			t.Then(a)
		case have.Disks[n].Device != w.Device || have.Disks[n].ReadOnly: // the agent could not find the disk or write to it
			var d differences
			d.compare("device name", have.Disks[n].Device, w.Device)
			d.compare("read-only", have.Disks[n].ReadOnly, w.ReadOnly)
			off, on := at(DetachDisk, w.Disk+", "+d.String()), at(AttachDisk, w.Disk)
			off.Attachment, on.Attachment = have.Disks[n], w
			serial.Then(off)
			serial.Then(on)
		case have.Disks[n].AutoDelete:
			a := at(KeepDisk, w.Disk+", auto-delete: true → false")
			a.Attachment = have.Disks[n]
			t.Then(a)
		}
	}
	if n := slices.IndexFunc(have.Disks, func(a Attachment) bool { return a.Boot && !a.AutoDelete }); n >= 0 {
		a := at(TieDisk, "boot disk: false → true")
		a.Attachment = have.Disks[n]
		t.Then(a)
	}
	if have.NoRestart {
		t.Then(at(SetRestart, "automatic restart: false → true"))
	}
	if !maps.Equal(want.Labels, have.actual()) {
		t.Then(relabeling(at(SetLabels, ""), want.Labels, have.actual()))
	}
	if !slices.Equal(want.Tags, have.Tags) {
		t.Then(at(SetTags, strings.Join(have.Tags, ", ")+" → "+strings.Join(want.Tags, ", ")))
	}
	if !maps.Equal(want.Metadata, have.Metadata) {
		t.Then(at(SetMetadata, metadataDrift(want.Metadata, have.Metadata)))
	}
	if want.Protected != have.Protected {
		t.Then(at(map[bool]Verb{true: Protect, false: Unprotect}[want.Protected], ""))
	}
	planPower(t, serial, want, have, at)
}
