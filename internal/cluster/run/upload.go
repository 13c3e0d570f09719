// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package run

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/provision/upload"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
)

// sources returns the local files of an apply's steps. It reads them once, and fails unless they are those of the plan.
type sources func() (upload.Sources, error)

// openSources reads the local files immediately if the approved plan may run a step, so that no machine is replaced that could
// not be provisioned. Any other apply does not need them.
func openSources(ctx context.Context, want spec.Cluster, approved plan.Operations) (sources, error) {
	read := sync.OnceValues(func() (upload.Sources, error) { return upload.ReadAll(ctx, want.Provision) })
	if !slices.ContainsFunc(want.Names(), func(name string) bool { return approved.Allows(plan.Provisions(name)) }) {
		return read, nil
	}
	_, err := read()
	return read, err
}

// openSources sets w.sources, unless it is set.
func (w *Apply) openSources(ctx context.Context) (err error) {
	if w.sources == nil {
		w.sources, err = openSources(ctx, w.Want, w.Plan)
	}
	return err
}

// upload sends a node the local files that it lacks for the steps that s would run. That changes nothing until it gets s.
func (w *Apply) upload(ctx context.Context, s *agentapi.Spec) error {
	if s == nil || !slices.ContainsFunc(s.Provision, agentapi.Step.Uploads) {
		return nil
	}
	would, err := w.dryRun(ctx, s, w.Secrets)
	if err != nil {
		return err
	}
	due := stepsOf(would)
	undecided := len(due) == 0 && len(would.Problems) > 0 // as when the agent cannot inspect the files in time
	agent := w.cluster().Node(s.Node).Agent()
	for _, step := range s.Provision {
		if !step.Uploads() || (!undecided && !slices.Contains(due, step.Name)) {
			continue
		}
		all, err := w.sources()
		if err != nil {
			return err
		}
		progress := func(text string) { w.Step("node %s: step %s: %s", s.Node, step.Name, text) }
		err = w.retryUnreachable(ctx, func() error { return all[step.Name].Send(ctx, upload.ToAgent(agent, step), progress) })
		if err != nil {
			return fmt.Errorf("node %s: upload the files of step %s: %w", s.Node, step.Name, err)
		}
	}
	return nil
}
