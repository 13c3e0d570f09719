// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package manage

import (
	"context"
	"fmt"
	"os"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/provision/upload"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/run"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/build"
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
	// Summary is for readers: the operations with the worst first, followed by the changes of records.
	Summary []string `json:"-"`
	// Changes has one line per difference, in the order of the apply.
	Changes []string `json:"changes"`
	// Operations are the steps of the apply, one for each node. Changes also has those that only update records.
	Operations plan.Operations `json:"operations"`
	// Errors prevent the apply from starting.
	Errors   []problem.Error `json:"errors"`
	Warnings []problem.Error `json:"warnings"`
	// Overridden means that an engine runs with a value that no apply repairs. A warning describes it.
	Overridden bool `json:"overridden,omitempty"`

	seen   *Observation
	binary string // the path of the binary that the nodes shall run
}

func (p *Plan) refuse(all ...problem.Error) { p.Errors = append(p.Errors, all...) }
func (p *Plan) warn(all ...problem.Error)   { p.Warnings = append(p.Warnings, all...) }

func (p *Plan) report(f plan.Findings) {
	p.refuse(f.Errors...)
	p.warn(f.Warnings...)
}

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
	sources, err := upload.ReadAll(ctx, c.Want.Provision)
	if err != nil {
		p.refuse(problem.From("A provisioning step cannot be planned", err, ""))
		return p
	}
	c.Want.Provision = sources.Pin(c.Want.Provision) // the apply refuses other files
	p.seen, err = c.Observe(ctx)
	if err != nil {
		for _, err := range run.Causes(err) {
			p.refuse(unreachable(err))
		}
		return p
	}
	p.binary, err = c.binaries(p.seen).For(ctx, c.Want)
	switch {
	case err != nil:
		p.refuse(problem.Of(err))
	case p.seen.ID == "" || p.seen.Destroying:
		c.planNew(ctx, p)
	case !p.seen.Known:
		c.planResume(ctx, p)
	default:
		c.planChanges(ctx, p)
	}
	p.Overridden = plan.Overrides(p.seen.Nodes) != nil
	p.Summary = append(p.Operations.Summary(), p.Changes...)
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

// binaries returns the places that the cluster's binary can come from.
func (c *Cluster) binaries(s *Observation) run.Binaries {
	b := run.Binaries{Local: c.Binary, Platform: s.at, Installed: plan.Installed{Servers: map[string]plan.Build{}}}
	if s.ID == "" || s.Destroying {
		return b
	}
	servers := c.Want.Servers()
	if s.Known {
		servers = s.Current.Servers()
	}
	for _, name := range servers {
		agent := s.Nodes[name].Status.Agent
		b.Installed.Servers[name] = plan.Build{Sum: agent.SHA256, Version: agent.Version}
	}
	return b
}

// planNew plans the creation of the cluster.
func (c *Cluster) planNew(ctx context.Context, p *Plan) {
	p.Action = Create
	if p.seen.Destroying {
		p.change("finish the interrupted destruction of cluster %s", p.seen.ID)
	}
	p.add(plan.ForNew(c.Want)...)
	found := run.Preflight(ctx, p.seen.at, c.Want, p.binary)
	p.refuse(found.Refused...)
	p.warn(found.Notices...)
}

// planResume plans for an existing cluster whose configuration is unknown, because its agents are down or have no spec
// yet.
func (c *Cluster) planResume(ctx context.Context, p *Plan) {
	p.Action = Resume
	for _, name := range c.Want.Names() {
		p.add(plan.Reconnects(name))
	}
	oldData := run.MayUpgradeData(ctx, p.seen.at, p.seen.ID, c.Want, p.binary)
	p.add(plan.UnobservedLevel(c.Want, build.VersionOf(p.binary), oldData, p.seen.unfinished())...)
	p.warn(problem.Error{What: "Host agents do not respond", Why: "No agent reports the cluster's configuration, so it cannot be compared with the file",
		Next: "An apply starts the agents, and restarts the engines that are out of date. It stops if the nodes or their disks do not match the file. Apply first, and change the file afterwards."})
	c.planOwnership(p)
	u := c.update(p)
	if u.Setup {
		p.add(plan.Setup(c.Want)...)
	}
	if refused := run.CheckBinary(ctx, p.seen.at, p.seen.ID, c.Want, p.binary); refused != nil {
		p.refuse(*refused)
	}
	if err := p.seen.at.Preflight(ctx, c.Want.Platform(p.seen.ID, p.binary, nil)); err != nil {
		for _, err := range run.Causes(err) {
			p.refuse(problem.From("The cluster cannot be created here", err, "This step changed nothing."))
		}
		return
	}
	var seen plan.Observation
	run.ObservePlatform(ctx, p.seen.at, c.Want.Platform(u.ID, "", u.Created), &seen)
	p.report(u.CheckPlatform(seen))
	p.add(plan.PlatformOperations(c.Want.Location, seen.Platform)...)
	p.warn(p.Operations.Warnings(c.Want)...)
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
	blank, err := s.acceptBlankMachines(ctx, c.Want)
	if err != nil {
		p.refuse(unreachable(err))
		return
	}
	c.planOwnership(p)
	u, seen := c.update(p), plan.Observation{Machines: s.Machines, Nodes: s.Nodes}
	u.BlankMachines = blank
	open := func(d spec.Cluster) (platform.Platform, error) { return c.Open(d.Location) }
	if refused := run.CheckFormerMachines(ctx, s.former(c.Want), c.Want, open); refused != nil {
		p.refuse(*refused)
	}
	if len(p.Errors) > 0 {
		p.report(u.Refusals(seen))
		return
	}
	seen.LevelRaised = run.LevelRaised(ctx, s.at, s.Nodes, !s.unfinished())
	seen = run.ObserveUpdate(ctx, run.Target{Location: s.at, Platform: s.at, Binary: p.binary, Secrets: c.Secrets}, u, seen)
	result := plan.Compute(u, seen)
	p.add(result.Operations...)
	p.report(result.Findings)
	p.report(result.OnApply)
	if s.Nodes.BootstrapOpen(ctx, s.at, s.Current.Settings) {
		p.warn(plan.OpenBootstrap())
	}
}

// update describes the change from the observed cluster to the configuration. planOwnership must have run.
func (c *Cluster) update(p *Plan) plan.Update {
	s := p.seen
	u := plan.Update{ID: s.ID, Old: s.Current, Want: c.Want, Known: s.known(), Created: s.nodesWithData(), OwnershipChanged: len(p.Changes) > 0,
		Setup: s.unfinished() && c.Want.NeedsSetup() || len(s.Nodes.AwaitingSetup()) > 0}
	if u.Old.Settings == nil { // no engine could be queried
		u.Old.Settings = c.Want.Settings
	}
	if s.ownership != nil && s.ownership.Protected && !c.Want.Protected {
		u.Tolerate = plan.ToleratePlatform
	}
	return u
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
