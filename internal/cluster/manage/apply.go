// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package manage

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"
	"uuid"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/run"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// finalObserveTimeout is the timeout for the final write and read, which run even if the apply used up its own timeout.
const finalObserveTimeout = 40 * time.Second

// Apply executes p and returns the HTTP endpoint of every node. It reports progress through step. If it is interrupted,
// the next apply resumes the work.
func (c *Cluster) Apply(ctx context.Context, p *Plan, step func(format string, args ...any)) (map[string]string, error) {
	if p.seen == nil || len(p.Errors) > 0 {
		return nil, errors.New("a plan with errors cannot be applied")
	}
	w := &run.Apply{Platform: p.seen.at, ID: p.seen.ID, Binary: p.binary, Want: c.Want, Plan: p.Operations, Secrets: c.Secrets, Certificates: c.Certificates, Step: step}
	fallback, given := change+p.Operations.SoakTime(c.Want), c.Update
	switch p.Action {
	case Create:
		w.ID, w.First = uuid.NewV4().String(), true
		fallthrough
	case Resume:
		w.Adopted = !w.First
		given = c.Create
		if !c.Want.Location.Remote() {
			fallback = createLocal
		}
	default:
		w.Known = p.seen.nodesWithData()
		w.Required = plan.Readdressed(p.seen.Current, c.Want)
		w.Leaving = run.Leaving{From: p.seen.at}
		for _, name := range p.Operations.Of(plan.KindLeave).Nodes() {
			if p.seen.Current.Nodes[name].Client {
				w.Leaving.Clients = append(w.Leaving.Clients, name)
			}
		}
	}
	limited, cancel := bounded(ctx, given, fallback)
	defer cancel()
	var err error
	if w.Platform, err = c.Open(c.Want.Location); err != nil {
		return nil, err
	}
	ownership := c.nextOwnership(p.seen)
	w.Restore = ownership.Unfinished
	if w.First {
		w.Ownership = &ownership
	} else if p.seen.ownership == nil || *p.seen.ownership != ownership {
		ownership.Revision++
		if err := w.SetOwnership(limited, ownership); err != nil {
			return nil, err
		}
	}
	err = w.Converge(limited)
	for _, n := range w.Notices { // also after a failure, because the next apply does not repeat the completed steps
		step("%s: %s. %s", n.What, n.Why, n.Next)
	}
	if err != nil {
		failed := problem.From("The file could not be applied to the cluster", err, "")
		failed.Next = strings.TrimSpace(failed.Next + " Completed steps are kept, and the next apply resumes from here.")
		return nil, &failed
	}
	after, cancelAfter := context.WithTimeout(context.WithoutCancel(ctx), finalObserveTimeout)
	defer cancelAfter()
	if ownership.Unfinished {
		w.Ownership = &ownership
		if err := w.Finished(after); err != nil {
			return nil, err
		}
	}
	if slices.ContainsFunc(p.Operations, func(o plan.Operation) bool { return len(o.Reasons) > 0 }) {
		if defeated := p.Operations.Defeated(observe.Agents(after, w.Platform, c.Want.Names())); defeated != nil {
			return nil, defeated
		}
	}
	machines, err := w.Platform.Observe(after)
	return c.Want.Endpoints(machines), err
}

// Endpoints returns the HTTP endpoint of every node, as observed for the plan.
func (c *Cluster) Endpoints(p *Plan) map[string]string { return c.Want.Endpoints(p.seen.Machines) }

// nextOwnership returns the ownership record that the apply should store.
func (c *Cluster) nextOwnership(s *Observation) platform.Ownership {
	h := platform.Ownership{Unfinished: true}
	if s.ID != "" && !s.Destroying {
		h = *cmp.Or(s.ownership, &platform.Ownership{})
	}
	h.OwnerID, h.Protected = fileOwnerID, c.Want.Protected
	return h
}

// Destroy removes the cluster with all its data. It does nothing if the cluster does not exist.
func (c *Cluster) Destroy(ctx context.Context, s *Observation, step func(format string, args ...any)) error {
	if s.ID == "" {
		return nil
	}
	if s.unopened { // another apply may have opened the cluster to clients while the user confirmed
		ownership, err := s.at.Ownership(ctx, s.ID)
		if err != nil {
			return err
		}
		s.ownership, s.unopened = ownership, run.Unopened(ctx, s.at, s.ID, ownership)
	}
	if p := c.CheckDestroy(s); p != nil {
		return p
	}
	limited, cancel := bounded(ctx, c.Delete, c.Want.Location.DestroyTimeout())
	defer cancel()
	if err := s.at.Destroy(limited, s.ID, func(line string) { step("%s", line) }); err != nil {
		failed := problem.From("The cluster could not be destroyed", err, "Destroy it again: resources that are already deleted are skipped.")
		return &failed
	}
	return nil
}

// CheckDestroy returns the reason why the cluster must not be destroyed, or nil if it may be.
func (c *Cluster) CheckDestroy(s *Observation) *problem.Error {
	switch {
	case s.ID == "" || s.Destroying, s.unopened && s.ownership.OwnerID == fileOwnerID:
		return nil
	case c.Want.Protected, s.ownership != nil && s.ownership.Protected:
		p := plan.Protected(c.Want.Name)
		return &p
	case s.ownership == nil || s.ownership.OwnerID != fileOwnerID:
		return &problem.Error{What: "The cluster is managed by Terraform", Why: "it was created or last adopted by Terraform",
			Next: "Destroy it with Terraform. To destroy it from here, adopt it first with holdfast cluster apply. This step changed nothing."}
	}
	return nil
}
