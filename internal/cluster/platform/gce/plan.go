// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// verb is what an action does.
type verb string

const (
	waitDisk       verb = "wait for disk"
	waitInstance   verb = "wait for machine"
	createDisk     verb = "create disk"
	growDisk       verb = "grow disk"
	tuneDisk       verb = "tune disk"
	labelDisks     verb = "label disk"
	deleteDisk     verb = "delete disk"
	createInstance verb = "create machine"
	deleteInstance verb = "delete machine"
	startInstance  verb = "start machine"
	stopInstance   verb = "stop machine"
	resumeInstance verb = "resume machine"
	setType        verb = "set machine type"
	setAccount     verb = "set service account"
	attachDisk     verb = "attach disk"
	detachDisk     verb = "detach disk"
	keepDisk       verb = "keep disk"       // disables auto-delete
	tieDisk        verb = "set auto-delete" // for the boot disk
	setRestart     verb = "set scheduling"
	setLabels      verb = "label machine"
	setTags        verb = "tag machine"
	setMetadata    verb = "set metadata"
	protect        verb = "protect machine"
	unprotect      verb = "unprotect machine"
	reserveAddress verb = "reserve address"
	releaseAddress verb = "release address"
	joinGroup      verb = "join instance group"
	createFirewall verb = "create firewall rule"
	changeFirewall verb = "change firewall rule"
	deleteFirewall verb = "delete firewall rule"
)

// action is one change of one resource.
type action struct {
	do   verb
	name string // resource name
	why  string // the difference, for display; may be empty

	disk     disk       // desired state, with the existing resource's fingerprint
	instance instance   // likewise
	at       attachment // for attachDisk, detachDisk, keepDisk and tieDisk
	quiet    bool       // hidden in plans
	grows    bool       // for tuneDisk: also changes the size
	firewall firewall
	address  address
	evidence evidence // for deleteInstance and deleteDisk
}

func (a action) String() string {
	s := string(a.do) + " " + a.name
	if a.why != "" {
		s += " (" + a.why + ")"
	}
	return s
}

// line formats the action as a step of the given node.
func (a action) line(node string) string {
	if node == "" {
		return a.String()
	}
	return "node " + node + ": " + a.String()
}

// task is the work for one node or for the firewall. Stages run in order, and the actions within a stage run
// concurrently.
type task struct {
	node   string // "" for the firewall
	stages [][]action
}

func (t *task) then(a ...action) {
	if len(a) > 0 {
		t.stages = append(t.stages, a)
	}
}

// lines formats the task's actions in order.
func (t task) lines() []string {
	var out []string
	for _, stage := range t.stages {
		for _, a := range stage {
			out = append(out, a.String())
		}
	}
	return out
}

// plan holds the tasks that turn the observed state into the desired state.
type plan struct {
	// parallel tasks run concurrently, and disrupt no running machine.
	parallel []task
	// serial tasks each stop a machine. Only Stop runs them, one at a time, after the parallel tasks.
	serial []task
	// late tasks are run only by Clean, once all nodes are healthy.
	late []task
}

func (p plan) empty() bool { return len(p.parallel) == 0 && len(p.serial) == 0 }

// lines formats the actions of the parallel and serial tasks for display.
func (p plan) lines() []string {
	var out []string
	for _, t := range append(slices.Clone(p.parallel), p.serial...) {
		for _, stage := range t.stages {
			for _, a := range stage {
				out = append(out, a.line(t.node))
			}
		}
	}
	return out
}

// pending returns each node's steps in order. The empty name holds the steps that belong to no node.
func (p plan) pending() platform.Pending {
	out := platform.Pending{}
	for i, tasks := range [][]task{p.parallel, p.serial, p.late} {
		for _, t := range tasks {
			if steps := t.steps(i == 1); len(steps) > 0 {
				out[t.node] = append(out[t.node], steps...)
			}
		}
	}
	return out
}

var (
	errLost     = errors.New("the node's disk no longer exists")
	errShrink   = errors.New("a disk cannot shrink")
	errKind     = errors.New("the type of a disk cannot be changed")
	errMoved    = errors.New("a machine and its disks cannot be moved")
	errPublic   = errors.New("an external address cannot be added to or removed from a machine")
	errForeign  = errors.New("the disk is attached to a machine that is not the node's")
	errTwice    = errors.New("two resources have the same identifying labels")
	errOther    = errors.New("it belongs to another cluster")
	errDestroys = errors.New("the cluster is partially destroyed")
)

// planFor computes the plan. have must contain only resources with the cluster's name. All obstacles are reported in
// one error, and the plan must then not be executed.
func planFor(want wanted, have observed) (plan, error) {
	var p plan
	var all problems
	if have.destroying() {
		return p, &problem.Cause{What: "the cluster cannot be repaired", Err: errDestroys, Next: "Finish destroying it; some of its data may already be deleted."}
	}
	for _, id := range have.ids() {
		if id != want.id {
			all.add(&problem.Cause{What: "the cluster's name is taken in the project", Err: fmt.Errorf("%w: %s", errOther, id),
				Next: "Use another name, or import that cluster. Nothing was changed."})
		}
	}
	have = have.of(want.id)
	if err := all.join(conflictSummary); err != nil {
		return p, err
	}
	if t := planFirewall(want.firewalls, have.firewalls); len(t.stages) > 0 {
		p.parallel = append(p.parallel, t)
	}
	kept := whyNotRecreate(want, have)
	for _, n := range want.nodes {
		if have.hides(n.name, n.instance.zone, n.known) {
			continue // Ensure reports it
		}
		if taken := have.conflicts(want.id, n); len(taken) > 0 {
			all = append(all, taken...)
			continue
		}
		n.disks = have.withOwnership(n.disks)
		n = n.withKeyDefault(have)
		t, serial, late, wrong := planNode(n, have, kept)
		planGroup(&t, &serial, n, have)
		for _, err := range wrong {
			all.add(nodeError{n.name, err})
		}
		if len(t.stages) > 0 {
			p.parallel = append(p.parallel, t)
		}
		if len(serial.stages) > 0 {
			p.serial = append(p.serial, serial)
		}
		if len(late.stages) > 0 {
			p.late = append(p.late, late)
		}
	}
	return p, all.join(conflictSummary)
}

const conflictSummary = "existing resources in the project conflict with the cluster"

// planNode plans the tasks of one node. kept is the reason, if any, not to recreate a lost data disk.
func planNode(want wantedNode, have observed, kept string) (t, serial, late task, wrong problems) {
	t, serial, late = task{node: want.name}, task{node: want.name}, task{node: want.name}
	machine, disks, err := have.partsOf(want.name)
	if err != nil {
		return t, serial, late, problems{err}
	}
	if waits := transient(machine, disks); len(waits) > 0 {
		t.then(waits...) // the next round observes the outcome
		return t, serial, late, nil
	}
	for _, a := range slices.Backward(deleteMisplacedDisks(want, machine, disks, have.reservedZone(want.name) != "")) { // the first disk holds the evidence, so delete it last
		t.then(a)
	}
	if wrong := check(want, machine, disks, kept); len(wrong) > 0 {
		return t, serial, late, wrong
	}
	address := addressKnown(want, machine, disks)
	first := planDisks(want, machine, disks, address)
	if machine != nil {
		first = append(first, planAddress(want.instance.labels[labelCluster], *machine, have)...)
		boot, ok := disks[bootRole]
		if machine.bootType = boot.kind.Type; ok && replaced(want.instance, *machine) == "" {
			first = append(first, planBootDisk(want.instance, boot)...)
		} else if ok && boot.stored != nil { // it may outlive the machine that proves its owner
			first = append(first, restoreLabels(boot))
		}
	}
	t.then(first...)
	late.then(surplus(want, machine, disks)...)
	next := want.instance
	next.address = cmp.Or(address, addressReserved(want, have.reserved))
	if machine == nil {
		t.then(action{do: createInstance, name: next.name, instance: next})
		return t, serial, late, nil
	}
	planInstance(&t, &serial, next, *machine)
	return t, serial, late, nil
}

// partsOf returns a node's machine, or nil, and its disks by role.
func (o observed) partsOf(name string) (*instance, map[string]disk, error) {
	var machine *instance
	disks := map[string]disk{}
	twice := func(a, b string) error {
		return &problem.Cause{What: "the node's resources are ambiguous", Err: fmt.Errorf("%w: %s and %s", errTwice, a, b),
			Next: "Remove the labels that start with holdfast- from the one that does not belong to the cluster. Nothing was changed."}
	}
	for _, i := range o.instances {
		if i.node() != name {
			continue
		}
		if machine != nil {
			return nil, nil, twice(machine.zone+"/"+machine.name, i.zone+"/"+i.name)
		}
		machine = &i
	}
	for _, d := range o.disks {
		if d.node() != name {
			continue
		}
		if other, ok := disks[d.role()]; ok {
			return nil, nil, twice(other.zone+"/"+other.name, d.zone+"/"+d.name)
		}
		disks[d.role()] = d
	}
	return machine, disks, nil
}

// deleteMisplacedDisks returns actions that delete the blank disks of a node that has never had a machine and is now wanted in
// another zone. It removes them from disks, so that they are recreated in the new zone.
func deleteMisplacedDisks(want wantedNode, machine *instance, disks map[string]disk, reserved bool) []action {
	if machine != nil || len(want.disks) == 0 {
		return nil
	}
	// A disk may count as used even though its machine was never created for lack of capacity.
	e := evidence{ground: blank, neverRan: !want.known && !reserved && disks[want.disks[0].role()].labels[labelState] == unstarted}
	var out []action
	for _, w := range want.disks {
		d, ok := disks[w.role()]
		if ok && d.zone != w.zone && (!d.used || e.neverRan) && d.user == "" {
			out = append(out, action{do: deleteDisk, name: d.name, why: "it is blank, and in " + d.zone, disk: d, evidence: e})
			delete(disks, w.role())
		}
	}
	return out
}

// planDisks returns the changes to a node's disks, which can run concurrently. A boot disk without a machine is
// deleted.
func planDisks(want wantedNode, machine *instance, disks map[string]disk, address string) []action {
	var out []action
	anew := lost(want, machine, disks)
	missing := slices.ContainsFunc(want.disks, func(w disk) bool { _, ok := disks[w.role()]; return !ok })
	for i, w := range want.disks {
		d, ok := disks[w.role()]
		if i == 0 { // recording the address on one disk is enough
			w.labels = with(w.labels, labelAddress, addressLabel(address))
		}
		if i == 0 && machine == nil && !want.known && (!ok && len(anew) == 0 || d.labels[labelState] == unstarted) {
			w.labels = with(w.labels, labelState, unstarted)
		}
		if ok && missing { // keep the old count until a new disk exists, or it would count as lost
			w.labels = with(w.labels, labelStores, d.labels[labelStores])
		}
		if !ok {
			why := kindText(w.kind, w.sizeGB)
			if slices.ContainsFunc(anew, func(l disk) bool { return l.name == w.name }) {
				why += "; " + map[bool]string{true: "in place of the local SSD", false: "the previous one is lost"}[machine != nil && machine.local()]
			}
			out = append(out, action{do: createDisk, name: w.name, why: why, disk: w})
			continue
		}
		if w.labels = with(w.labels, labelHold, d.labels[labelHold]); d.labels[labelHold] == "" {
			delete(w.labels, labelHold) // an existing disk keeps its ownership label as it is
		}
		w.fingerprint = d.fingerprint
		grows := w.sizeGB > d.sizeGB
		why, more := tuned(w.kind, d.kind), fmt.Sprintf("%d → %d GB", d.sizeGB, w.sizeGB)
		// Google allows one change to a Hyperdisk every few hours, so size and performance change in a single call.
		// Labels follow in the next round.
		switch {
		case grows && why != "":
			out = append(out, action{do: tuneDisk, name: w.name, why: more + ", " + why, disk: w, grows: true})
		case grows:
			out = append(out, action{do: growDisk, name: w.name, why: more, disk: w})
		case why != "":
			out = append(out, action{do: tuneDisk, name: w.name, why: why, disk: w})
		case !sameLabels(w.labels, d.actual()):
			w.labels = withGoogleLabels(w.labels, d.labels)
			out = append(out, action{do: labelDisks, name: w.name, why: differing(w.labels, d.actual()), disk: w})
		}
	}
	if d, ok := disks[bootRole]; ok && machine == nil && d.user == "" {
		out = append(out, action{do: deleteDisk, name: d.name, why: "its machine no longer exists", disk: d, evidence: evidence{ground: orphaned}})
	}
	return out
}

// kindText describes a disk's kind and size.
func kindText(k DiskKind, sizeGB int64) string {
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
func tuned(want, have DiskKind) string {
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
func replaced(want, have instance) string {
	switch {
	case want.local() != have.local():
		return "data: " + have.dataOn() + " → " + want.dataOn()
	case have.image != "" && want.image != have.image:
		return "image " + have.image + " → " + want.image
	case want.machineType != have.machineType && !canChangeType(have, want.machineType):
		return "machine type " + have.machineType + " → " + want.machineType
	}
	return fixedDrift(want, have)
}

// planInstance plans the changes to an existing machine. Changes that need no stop come first, and disks are attached
// before the machine starts.
func planInstance(t, serial *task, want, have instance) {
	if has := have.metadata[metaKeys]; has != "" && want.metadata[metaKeys] == "" { // see login.go
		want.metadata = with(want.metadata, metaKeys, has)
	}
	at := func(do verb, why string) action {
		i := want
		i.labelPrint, i.tagPrint, i.metadataPrint, i.others, i.id = have.labelPrint, have.tagPrint, have.metadataPrint, have.others, have.id
		i.labels, i.scheduling = withGoogleLabels(want.labels, have.labels), have.scheduling
		return action{do: do, name: have.name, why: why, instance: i}
	}
	if have.suspended() { // a suspended machine accepts no other change
		t.then(at(resumeInstance, ""))
		return
	}
	if why := replaced(want, have); why != "" {
		if have.protected {
			serial.then(at(unprotect, ""))
		}
		for _, d := range have.disks {
			if !d.boot && d.autoDelete {
				a := at(keepDisk, d.disk)
				a.at = d
				serial.then(a)
			}
		}
		remove := at(deleteInstance, why)
		remove.evidence.ground = superseded
		serial.then(remove)
		create := at(createInstance, "")
		create.instance.address = have.address
		serial.then(create)
		return
	}
	for _, w := range want.disks {
		n := slices.IndexFunc(have.disks, func(a attachment) bool { return a.disk == w.disk })
		switch {
		case n < 0:
			a := at(attachDisk, w.disk)
			a.at = w
			t.then(a)
		case have.disks[n].device != w.device || have.disks[n].readOnly: // the agent could not find the disk or write to it
			var d differences
			d.compare("device name", have.disks[n].device, w.device)
			d.compare("read-only", have.disks[n].readOnly, w.readOnly)
			off, on := at(detachDisk, w.disk+", "+d.String()), at(attachDisk, w.disk)
			off.at, on.at = have.disks[n], w
			serial.then(off)
			serial.then(on)
		case have.disks[n].autoDelete:
			a := at(keepDisk, w.disk+", auto-delete: true → false")
			a.at = have.disks[n]
			t.then(a)
		}
	}
	if n := slices.IndexFunc(have.disks, func(a attachment) bool { return a.boot && !a.autoDelete }); n >= 0 {
		a := at(tieDisk, "boot disk: false → true")
		a.at = have.disks[n]
		t.then(a)
	}
	if have.noRestart {
		t.then(at(setRestart, "automatic restart: false → true"))
	}
	if !sameLabels(want.labels, have.actual()) {
		t.then(at(setLabels, differing(want.labels, have.actual())))
	}
	if !slices.Equal(want.tags, have.tags) {
		t.then(at(setTags, strings.Join(have.tags, ", ")+" → "+strings.Join(want.tags, ", ")))
	}
	if !maps.Equal(want.metadata, have.metadata) {
		t.then(at(setMetadata, differing(want.metadata, have.metadata)))
	}
	if want.protected != have.protected {
		t.then(at(map[bool]verb{true: protect, false: unprotect}[want.protected], ""))
	}
	account := accountDrift(want, have)
	change := want.machineType != have.machineType || account != ""
	on := t
	if change && !have.stopped() {
		on = serial
		on.then(at(stopInstance, ""))
	}
	if want.machineType != have.machineType {
		on.then(at(setType, have.machineType+" → "+want.machineType))
	}
	if account != "" {
		on.then(at(setAccount, account))
	}
	if change || have.stopped() {
		on.then(at(startInstance, ""))
	}
}
