// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package manage

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/run"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/build"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// Values of Plan.Action.
const (
	Create = "create"
	Update = "update"
	Resume = "resume" // the cluster exists, but no agent reports its configuration
	None   = "none"
)

// Plan describes what an apply would do, with any errors and warnings.
type Plan struct {
	Action string `json:"action"`
	// Changes has one line per difference.
	Changes []string `json:"changes"`
	// Operations are the steps of the apply, one for each node. Changes also has those that only update records.
	Operations plan.Operations `json:"operations"`
	// Errors prevent the apply from starting.
	Errors   []problem.Error `json:"errors"`
	Warnings []problem.Error `json:"warnings"`

	seen *Observation
}

func (p *Plan) refuse(all ...problem.Error) { p.Errors = append(p.Errors, all...) }
func (p *Plan) warn(all ...problem.Error)   { p.Warnings = append(p.Warnings, all...) }

func (p *Plan) add(ops ...plan.Operation) { p.Operations = p.Operations.With(ops...) }

func (p *Plan) change(format string, args ...any) {
	p.Changes = append(p.Changes, fmt.Sprintf(format, args...))
}

// Plan compares the cluster with the configuration, and changes nothing.
func (c *Cluster) Plan(ctx context.Context) *Plan {
	p := &Plan{Action: None, Changes: []string{}, Operations: plan.Operations{}, Errors: []problem.Error{}, Warnings: []problem.Error{}}
	if _, err := os.Stat(c.Binary); err != nil {
		p.refuse(problem.From("The holdfast binary is missing", err, "Set binary to its path, or omit it to use the running binary."))
		return p
	}
	var err error
	p.seen, err = c.Observe(ctx)
	switch {
	case err != nil:
		for _, err := range run.Causes(err) {
			p.refuse(unreachable(err))
		}
	case p.seen.ID == "" || p.seen.Destroying:
		c.planNew(ctx, p)
	case !p.seen.Known:
		c.planResume(ctx, p)
	default:
		c.planChanges(ctx, p)
	}
	if p.Action == Resume || len(p.Operations.Of(plan.KindUpgrade)) > 0 {
		if refused := run.CheckBinary(ctx, p.seen.at, p.seen.ID, c.Want, c.Binary); refused != nil {
			p.refuse(*refused)
		}
	}
	if p.Action == Create {
		p.Changes = append(p.Changes, p.Operations.Lines()...)
	} else {
		p.Changes = append(p.Changes, together(p.Operations)...)
	}
	if p.Action == None && len(p.Changes) > 0 && len(p.Errors) == 0 {
		p.Action = Update
	}
	return p
}

// planNew plans the creation of the cluster.
func (c *Cluster) planNew(ctx context.Context, p *Plan) {
	p.Action = Create
	if p.seen.Destroying {
		p.change("finish the interrupted destruction of cluster %s", p.seen.ID)
	}
	p.add(plan.ForNew(c.Want)...)
	found := run.Preflight(ctx, p.seen.at, c.Want, c.Binary)
	p.refuse(found.Refused...)
	p.warn(found.Notices...)
}

// planResume plans for an existing cluster whose configuration is unknown, because its agents are down or have no spec
// yet.
func (c *Cluster) planResume(ctx context.Context, p *Plan) {
	p.Action = Resume
	for _, name := range c.Want.Names() {
		p.add(plan.Operation{Kind: plan.KindStartEngine, Node: name, Text: "start its agent and engine", Effect: plan.EffectStart})
	}
	if p.seen.unfinished() && !c.Want.KeepLevel {
		p.add(plan.RaisesLevel(observe.DefaultPartition))
	}
	p.warn(problem.Error{What: "Host agents do not respond", Why: "No agent reports the cluster's configuration, so it cannot be compared with the file",
		Next: "An apply starts the agents, and stops if the cluster does not match the file. Apply first, and change the file afterwards."})
	c.planOwnership(p)
	c.planSetup(ctx, p)
	if err := p.seen.at.Preflight(ctx, c.Want.Platform(p.seen.ID, c.Binary, nil)); err != nil {
		for _, err := range run.Causes(err) {
			p.refuse(problem.From("The cluster cannot be created here", err, "Nothing was changed."))
		}
		return
	}
	p.add(plan.PlatformOperations(c.Want.Location, c.planPlatform(ctx, p))...)
}

// planSetup plans what remains of a new cluster's restore and ACL setup.
func (c *Cluster) planSetup(ctx context.Context, p *Plan) {
	s := p.seen
	if s.unfinished() && c.Want.NeedsSetup() || len(s.Nodes.AwaitingSetup()) > 0 {
		p.add(plan.Setup(c.Want)...)
	}
	if s.Nodes.BootstrapOpen(ctx, s.at, s.Current.Settings) {
		p.warn(plan.OpenBootstrap())
	}
}

// planOwnership plans changes of the cluster's owner and deletion protection.
func (c *Cluster) planOwnership(p *Plan) {
	was := p.seen.ownership
	if was != nil && was.OwnerID == fileOwnerID {
		if was.Protected != c.Want.Protected {
			p.change("deletion_protection: %t → %t", was.Protected, c.Want.Protected)
		}
		if was.Unfinished {
			p.change("resume the interrupted creation of the cluster")
		}
		return
	}
	if refused := plan.CheckAdoption(c.Want, p.seen.ID, was); refused != nil {
		p.refuse(*refused)
		return
	}
	p.change("adopt the cluster from the Terraform state that manages it")
	p.warn(problem.Error{What: "This change adopts the cluster from Terraform",
		Why:  fmt.Sprintf("%s holds the cluster %q (%s), which a Terraform state created or last adopted", c.Want.Location, c.Want.Name, p.seen.ID),
		Next: "After this apply, that state can no longer destroy it, and its plans report that. Remove it from that state with terraform state rm. To return the cluster to Terraform, apply its resource there."})
}

// planChanges plans the update of an existing cluster.
func (c *Cluster) planChanges(ctx context.Context, p *Plan) {
	s := p.seen
	update := plan.Update{Old: s.Current, Want: c.Want, Known: s.known(), Nodes: s.Nodes}
	p.refuse(update.Errors()...)
	if stranger := plan.CheckForeignMachines(c.Want, update.Known, s.Machines); stranger != nil {
		p.refuse(*stranger)
	}
	c.planOwnership(p)
	if len(p.Errors) > 0 {
		return
	}
	p.warn(update.Warnings(c.Want.NodeSpecs(s.ID, s.Machines))...)
	verdict := s.Nodes.Health()
	p.warn(plan.HealthWarnings(verdict)...)
	p.add(c.operations(ctx, p)...)
	c.planSetup(ctx, p)
	p.warn(p.Operations.Warnings(c.Want)...)
	for _, name := range c.Want.Names() {
		if slices.ContainsFunc(verdict.Of(name), func(f health.Finding) bool { return f.Kind == health.Joining }) {
			p.add(plan.Operation{Kind: plan.KindWait, Node: name, Text: "wait until its server is a full member"})
		}
	}
}

// operations returns the steps that change the cluster to the configuration.
func (c *Cluster) operations(ctx context.Context, p *Plan) plan.Operations {
	s := p.seen
	is := s.Current
	if is.Settings == nil { // no engine could be queried
		is.Settings = c.Want.Settings
	}
	base := plan.Baseline{}.Next(s.ID, is, plan.Observation{Machines: s.Machines, Nodes: s.Nodes, Pending: c.planMachines(ctx, p), Platform: c.planPlatform(ctx, p)})
	base.LevelRaised = run.LevelRaised(ctx, s.at, s.Nodes, !s.unfinished())
	if !c.Want.Location.Remote() && len(p.Changes) == 0 && len(plan.For(s.ID, is, c.Want, base)) == 0 {
		return nil // a local cluster gets a new binary with its next change
	}
	base.Binary = build.Sum(c.Binary)
	return plan.For(s.ID, is, c.Want, base)
}

// planMachines returns what agents would do on machines that stay, and warns of their problems.
func (c *Cluster) planMachines(ctx context.Context, p *Plan) observe.Pending {
	specs := c.Want.NodeSpecs(p.seen.ID, p.seen.Machines)
	var would observe.Pending
	if len(specs) == len(c.Want.Nodes) && c.Want.Location.Remote() {
		var refused map[string]error
		would, refused = observe.DryRuns(ctx, p.seen.at, specs, c.Secrets)
		p.warn(plan.DryRun(observe.Pending{}, refused, nil)...)
	} else {
		would = observe.Pendings(ctx, p.seen.at, c.Want.Names())
	}
	if hindrances := plan.BlockingProblems(would); hindrances != nil {
		p.warn(*hindrances)
	}
	if drawbacks := plan.NodeWarnings(would); drawbacks != nil {
		p.warn(*drawbacks)
	}
	return would
}

// planPlatform returns the platform's pending changes to machines and disks. When the apply removes deletion
// protection, platform errors are only warnings: the apply removes the protection first, so a broken cluster can still
// be destroyed.
func (c *Cluster) planPlatform(ctx context.Context, p *Plan) platform.Pending {
	would, err := platform.PendingOf(ctx, p.seen.at, c.Want.Platform(p.seen.ID, c.Binary, p.seen.nodesWithData()))
	tell := p.refuse
	if was := p.seen.ownership; was != nil && was.Protected && !c.Want.Protected {
		tell = p.warn
	}
	for _, err := range run.Causes(err) {
		if errors.Is(err, problem.ErrNoAnswer) {
			p.warn(problem.From("The platform does not respond", err, "The plan does not show what an apply would do to machines and disks."))
		} else {
			tell(problem.From("This change cannot be applied", err, "Nothing was changed."))
		}
	}
	return would
}

// together returns one line for an operation that several nodes have in common: "nodes a, c: start engine".
func together(ops plan.Operations) []string {
	var order []string
	nodes := map[string][]string{}
	for _, o := range ops {
		what := o.Description()
		if nodes[what] == nil {
			order = append(order, what)
		}
		nodes[what] = append(nodes[what], o.Node)
	}
	var all []string
	for _, what := range order {
		switch names := nodes[what]; {
		case names[0] == "":
			all = append(all, what)
		case len(names) == 1:
			all = append(all, "node "+names[0]+": "+what)
		default:
			all = append(all, "nodes "+strings.Join(names, ", ")+": "+what)
		}
	}
	return all
}
