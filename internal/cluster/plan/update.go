// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package plan computes the operations that change a cluster to its configuration, and decides which changes are
// refused, which warnings are shown, and what an approved plan allows. It is pure: observations and configurations go in.
package plan

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// Update is a change of an existing cluster. Terraform and holdfast cluster both pass it to run.ObserveUpdate and then
// to [Compute]. Its fields hold all the differences between these two callers.
type Update struct {
	ID        string
	Old, Want spec.Cluster
	// Unknown lists the attributes that are not known until the apply. Want has previous values or placeholders for them.
	Unknown spec.Unknown
	// Known is the last observed state of the nodes, and Created is true for those that have been created.
	Known   map[string]Known
	Created map[string]bool
	// Recorded is the baseline of Terraform's last refresh, or nil for a caller without a state. If it is set, the
	// operations are computed from it instead of the new observation, because Terraform plans again during the apply and
	// requires the same result. The observation's warnings are omitted, because the refresh has shown them.
	Recorded *Baseline
	// Ready lists the nodes that served at that refresh.
	Ready []string
	// BlankMachines is set by a caller without a state. It has the only value of replace_store that accepts the blank
	// machine of a server, by node.
	BlankMachines map[string]string
	// Replanning is set for Terraform's second plan, which shows no warnings and so skips the observations that they need.
	Replanning bool
	// Setup is set if the cluster's restore or ACL setup is not known to be complete.
	Setup bool
	// SecretsChanged is set if the provisioning secrets are known to differ from those of the last apply.
	SecretsChanged bool
	// SecretsOwed names the nodes of a pool that have missed an earlier change of those secrets.
	SecretsOwed []string
	// OwnershipChanged is set if the apply runs even without operations, to record the owner or deletion protection.
	OwnershipChanged bool
	// Obstacles are the caller's own reasons why an apply would fail, such as a missing binary.
	Obstacles []problem.Error
	Tolerate  Tolerance
}

// Tolerance selects the errors that are downgraded to warnings, so that a broken cluster can
// still be destroyed. Changes that would lose data are always refused, and so is a binary that must not be installed.
type Tolerance int

const (
	// TolerateNothing reports every problem as an error.
	TolerateNothing Tolerance = iota
	// ToleratePlatform is for an apply that removes deletion protection before it uses the platform.
	ToleratePlatform
	// TolerateAll is for a plan that may precede a destroy, which any error would block.
	TolerateAll
)

// DestroyHint tells how to delete a protected cluster with Terraform.
const DestroyHint = "To delete the cluster and its data, set deletion_protection = false and apply, then run terraform destroy."

// Findings are the problems of a plan. Any error prevents the apply.
type Findings struct{ Errors, Warnings []problem.Error }

// add adds problems as warnings if they are tolerated, and as errors otherwise.
func (f *Findings) add(tolerated bool, all ...problem.Error) {
	if tolerated {
		f.Warnings = append(f.Warnings, all...)
	} else {
		f.Errors = append(f.Errors, all...)
	}
}

// Result is the plan of an update. If it has errors, only its Findings are set.
type Result struct {
	Findings
	Operations Operations
	// OnApply are the findings about the operations. They do not count if Terraform finds nothing to apply.
	OnApply Findings
	// Specs are the specs after the apply, for the nodes whose machines are known.
	Specs map[string]*agentapi.Spec
	// Unplaced is set if the zones of new nodes, and therefore the operations, are not known until the apply.
	Unplaced bool
}

// Compute plans an update from what run.ObserveUpdate has observed for it.
func Compute(u Update, seen Observation) Result {
	r := Result{Findings: u.Refusals(seen)}
	u.refuseOldPrograms(&r, seen)
	if len(r.Errors) > 0 {
		return r
	}
	onPlatform := u.CheckPlatform(seen)
	r.Errors, r.Warnings = onPlatform.Errors, append(r.Warnings, onPlatform.Warnings...)
	if len(r.Errors) > 0 {
		return r
	}
	old, want := u.Old.WithZones(seen.Zones), u.Want.WithZones(seen.Zones)
	if p := CheckZones(old, want); p != nil {
		if !seen.ZonesDeferred && !u.Unknown.Any(platformAttributes...) {
			r.Errors = append(r.Errors, *p)
			return r
		}
		r.Unplaced = true
	}

	base := u.baseline(seen)
	r.Errors = Certain(present(base.checkKeepsTLS(u.Want)), u.Unknown)
	if len(r.Errors) > 0 {
		return r
	}
	r.Operations, r.Specs = u.Operations(seen), base.Specs(u.ID, u.Old, u.Want)
	r.Warnings = append(r.Warnings, Notices(old, want, seen.Nodes, r.Specs)...)
	r.Warnings = append(r.Warnings, present(u.unknownNotice(r.Operations), ReplacementNotice(old, u.mayBeReplaced()))...)
	if seen.Nodes != nil {
		r.Warnings = slices.Concat(r.Warnings, RepairNotice(old, want, seen.Nodes), SlowSideDisks(want, seen.Nodes))
	}
	if u.Recorded == nil {
		r.Warnings = slices.Concat(r.Warnings, HealthWarnings(u.existing(seen.Nodes).Health()), AgentWarnings(seen.Pending, seen.Rejected))
	} else if u.NeedsDryRun() { // show the dry run as warnings, not operations, because the second plan could differ
		unlisted := maps.Clone(seen.Platform)
		maps.DeleteFunc(unlisted, func(node string, steps []platform.Step) bool { return slices.Equal(steps, base.Platform[node]) })
		created := r.Operations.Of(KindCreate).Nodes()
		before := PlatformOperations(want.Location, unlisted).Where(func(o Operation) bool {
			return o.destructive() || !slices.Contains(created, o.Node)
		})
		r.Warnings = append(r.Warnings, DryRun(seen.Pending, seen.Rejected, before)...)
	}
	r.OnApply.Warnings = append(r.Operations.Warnings(u.Want), present(base.caNotice(u.Old, u.Want, r.Operations))...)
	if seen.BinaryRefused != nil && len(r.OnApply.Errors) == 0 { // it may repeat the refusal of an old program
		p := *seen.BinaryRefused
		if u.Tolerate == TolerateAll {
			p.Next += "\n" + destroyAnyway
		}
		r.OnApply.Errors = append(r.OnApply.Errors, p)
	}
	r.OnApply.Errors = append(r.OnApply.Errors, u.refuseRestarts(r.Operations)...)
	return r
}

// Refusals returns the problems that follow from the configurations, the nodes and the machines. It skips the checks
// whose part of seen is missing.
func (u Update) Refusals(seen Observation) (f Findings) {
	f.add(u.Tolerate == TolerateAll, u.Obstacles...)
	f.Errors = append(f.Errors, Refusals(u.Old, u.Want, u.withStalls(seen.Nodes))...)
	if repairs := Repairs(u.Want, seen.Nodes); len(repairs) > 0 {
		f.Errors = append(f.Errors, present(MayRepair(u.Want, repairs, AfterFailback(Nodes(u.Want, seen.Nodes))))...)
	}
	f.Errors = Certain(append(f.Errors, present(mayMove(u.Old, u.Want, seen.Nodes))...), u.Unknown)
	otherMachines := u.Observable().Location.String() != u.Old.Location.String() // otherwise the refresh reported their error
	if seen.MachinesErr != nil && otherMachines && !u.MachinesUnknown() {
		f.Errors = append(f.Errors, problem.From("The machines cannot be used for the cluster", seen.MachinesErr, "This step changed nothing."))
	}
	f.Errors = append(f.Errors, present(u.checkUntracked(seen.Members), u.checkDeletedFirst(seen.Members), u.checkForeignMachines(seen.Machines))...)
	f.Errors = append(f.Errors, present(seen.Owners.CheckJoining(u.Joining()), u.checkUnknownPin())...)
	return f
}

// checkForeignMachines is like CheckForeignMachines. If only certain values of replace_store are accepted, it advises those.
func (u Update) checkForeignMachines(machines map[string]platform.Machine) *problem.Error {
	p := CheckForeignMachines(u.Want, u.mustHaveDisks(), machines)
	var values []string
	for _, name := range slices.Sorted(maps.Keys(u.BlankMachines)) {
		values = append(values, fmt.Sprintf("nodes.%s.replace_store = %q", name, u.BlankMachines[name]))
	}
	if p != nil && len(values) > 0 {
		p.Next = blankMachineAdvice + "set " + strings.Join(values, " and ") + ", or remove the node and add it again under another name. " +
			"A value is valid only for this machine, until it reboots. This step changed nothing."
	}
	return p
}

// mustHaveDisks returns Known without the nodes whose disks the apply checks instead: it waits for those of a replaced machine,
// and accepts blank ones in place of a store that the configuration has newly declared lost.
func (u Update) mustHaveDisks() map[string]Known {
	known, replaced := maps.Clone(u.Known), Replaced(u.Old, u.Want)
	maps.DeleteFunc(known, func(name string, _ Known) bool {
		return slices.Contains(replaced, name) || u.declaredLost(name) || u.machineUnknown(name) || u.unknownOf(name, "replace_store")
	})
	return known
}

// declaredLost reports whether a node's replace_store has a new value.
func (u Update) declaredLost(name string) bool {
	lost := u.Want.Nodes[name].ReplaceStore
	return lost != "" && lost != u.Old.Nodes[name].ReplaceStore
}

// CheckPlatform returns the problems of the platform's steps for the new configuration.
func (u Update) CheckPlatform(seen Observation) (f Findings) {
	switch {
	case seen.Unanswered == nil:
	case u.Recorded == nil:
		f.Warnings = append(f.Warnings, PlatformUnanswered(u.Want, seen.Unanswered))
	case len(u.Recorded.Settled(Reconfigured(u.Old, u.Want))) > 0:
		f.Errors = append(f.Errors, problem.From(NoCloud, seen.Unanswered, "The steps for the new configuration are unknown. This step changed nothing."))
	}
	for _, err := range seen.PlatformErrs {
		p := problem.From("This change cannot be applied", err, "This step changed nothing.")
		if u.Want.Cloud != nil {
			p = problem.From("This change cannot be applied on Compute Engine", err, "This step changed nothing.")
			if reflect.DeepEqual(u.Old.Cloud, u.Want.Cloud) { // no edit can be reverted, and the error blocks a destroy too
				p.Next = strings.TrimSpace(p.Next + " " + DestroyHint)
			}
		}
		if u.mayLift(err) {
			p.What = "This change may be refused, depending on unknown values"
		}
		f.add(u.Tolerate >= ToleratePlatform || u.mayLift(err), p)
	}
	return f
}

// Operations returns the steps of the update.
func (u Update) Operations(seen Observation) Operations {
	base := u.baseline(seen)
	ops := For(u.ID, u.Old.WithZones(seen.Zones), u.Want.WithZones(seen.Zones), base)
	ops = u.withSecretSteps(ops)
	ops = ops.withCaveats(base)
	if u.Setup {
		ops = ops.With(Setup(u.Want)...)
	}
	if u.Recorded != nil { // Terraform shows a joining server as a change of ready_nodes
		return ops
	}
	verdict := seen.Nodes.Health()
	for _, name := range u.Want.Names() {
		if slices.ContainsFunc(verdict.Of(name), func(f health.Finding) bool { return f.Kind == health.Joining }) {
			ops = ops.With(Operation{Kind: KindWait, Node: name, Text: "wait until its server is a full member"})
		}
	}
	return ops
}

// baseline returns what the operations start from.
func (u Update) baseline(seen Observation) Baseline {
	if u.Recorded == nil {
		b := Baseline{LevelRaised: seen.LevelRaised}.Next(u.ID, u.Old, seen)
		// A local cluster gets a new binary with its next change, unless the configuration asks for it.
		requested := u.Want.Binary != "" || u.Want.BinaryVersion != ""
		if requested || u.Want.Location.Remote() || u.OwnershipChanged || len(For(u.ID, u.Old, u.Want, b)) > 0 {
			b.Binary = seen.Binary
			b.BinaryVersion = seen.BinaryVersion
		}
		return b
	}
	// The baseline was recorded for the old configuration. Replace its cloud steps and its binary if the new configuration
	// changes them.
	b := u.Recorded.Reconfigure(Reconfigured(u.Old, u.Want), seen.Platform)
	if u.Want.Binary != u.Old.Binary || u.Want.BinaryVersion != u.Old.BinaryVersion || b.Binary == "" {
		b.Binary = seen.Binary
		b.BinaryVersion = seen.BinaryVersion
	}
	return b
}

// NeedsNodes reports whether the plan depends on the current status of the agents.
func (u Update) NeedsNodes() bool {
	namesStore := slices.ContainsFunc(u.Want.Names(), func(name string) bool { return u.Want.Nodes[name].ReplaceStore != "" })
	warnsOfDisks := !u.Replanning && (MirrorsWrites(u.Want) || u.Old.FailoverMode != u.Want.FailoverMode)
	return u.Recorded == nil || Converts(u.Want, u.Known) || namesStore || MovesTogether(u.Old, u.Want) != nil || warnsOfDisks
}

// NeedsDryRun reports whether the plan depends on what the agents would do with their new specs. For unchanged specs, the
// refresh has already recorded that. The agents of a local cluster manage no disks, so they need to check only the backups.
func (u Update) NeedsDryRun() bool {
	if len(u.Unknown) > 0 { // an agent judges a spec as a whole, and could reject a placeholder
		return false
	}
	if !u.Want.Location.Remote() {
		return !u.Replanning && !reflect.DeepEqual(u.Old.Backup, u.Want.Backup)
	}
	changed := u.SecretsChanged || !reflect.DeepEqual(machineSettings(u.Old), machineSettings(u.Want))
	return u.Recorded == nil || changed && !u.Replanning
}

// DryRunSpecs returns the specs that the agents preview. On Compute Engine they keep the current disk sizes, because the
// platform grows a disk before the agent gets the spec that requires it.
func (u Update) DryRunSpecs(machines map[string]platform.Machine) map[string]*agentapi.Spec {
	d := u.Want
	if d.Cloud != nil {
		d.SideDiskGB = min(d.SideDiskGB, u.Old.SideDiskGB)
		d.Stores = slices.Clone(d.Stores)
		for i := range min(len(d.Stores), len(u.Old.Stores)) {
			d.Stores[i].SizeGB = min(d.Stores[i].SizeGB, u.Old.Stores[i].SizeGB)
		}
	}
	return d.NodeSpecs(u.ID, machines)
}

// existing returns the nodes without those that the update adds, which cannot respond yet.
func (u Update) existing(nodes observe.Nodes) observe.Nodes {
	nodes = maps.Clone(nodes)
	for _, name := range missing(u.Want.Nodes, u.Old.Nodes) {
		if nodes[name].Err != nil {
			delete(nodes, name)
		}
	}
	return nodes
}

// machineSettings returns the parts of a configuration that affect the machines rather than the engines.
func machineSettings(d spec.Cluster) []any {
	disks := map[string][]platform.Device{}
	for name, n := range d.Nodes {
		disks[name] = append(slices.Clone(n.Stores), n.SideDisk)
	}
	return []any{d.Provision, d.TLS, d.Stores, d.SideDiskGB, disks, d.Cloud, d.Backup}
}

// withStalls returns Known with the data disks that are stalled now, and the servers that are soaking.
// They matter only for the conversion of a log.
func (u Update) withStalls(nodes observe.Nodes) map[string]Known {
	if !Converts(u.Want, u.Known) {
		return u.Known
	}
	known := maps.Clone(u.Known)
	for name, n := range nodes {
		k := known[name]
		k.Stalled, k.Soaking = n.Stalled(), n.Status.Soaking
		known[name] = k
	}
	return known
}

// present returns the problems that are not nil.
func present(found ...*problem.Error) (all []problem.Error) {
	for _, p := range found {
		if p != nil {
			all = append(all, *p)
		}
	}
	return all
}
