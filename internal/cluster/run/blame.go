// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package run

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// An agent sets up its node in order, and stops at the first part that fails. Whatever else then fails on that node is a
// consequence, so the agent's problem is reported first.

// blameTimeout limits the query for the problems of the agents after a failure.
const blameTimeout = 10 * time.Second

// withFirstCauses puts the problems of the agents before err, unless it has them already. An expired ctx does not prevent that.
func (w *Apply) withFirstCauses(ctx context.Context, err error) error {
	if err == nil || errors.Is(ctx.Err(), context.Canceled) || w.made == nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), blameTimeout)
	defer cancel()
	nodes := observe.Agents(ctx, w.cluster(), w.active())
	var causes []error
	for _, name := range nodes.Names() {
		p := firstProblem(nodes[name].Status.Problems)
		if p != nil && !errors.Is(err, blockedError{node: name}) {
			causes = append(causes, problemError(name, *p))
		}
	}
	if len(causes) == 0 {
		return err
	}
	return fmt.Errorf("%w\n%w", errors.Join(causes...), err)
}

// firstProblem returns the problem from which an agent's others may follow, or nil if none blocks its node. An agent lists those of
// its setup before those of its engine.
func firstProblem(all []agentapi.Problem) *agentapi.Problem {
	var passing *agentapi.Problem
	for i, p := range all {
		switch {
		case p.Beside:
		case !p.Passing:
			return &all[i]
		case passing == nil:
			passing = &all[i]
		}
	}
	return passing
}

// blockedError reports the problem of a node's agent.
type blockedError struct {
	node  string
	cause *problem.Cause
}

func problemError(node string, p agentapi.Problem) error {
	return blockedError{node: node, cause: &problem.Cause{What: p.What, Why: p.Why, Next: p.Next}}
}

func (e blockedError) Error() string { return "node " + e.node + ": " + e.cause.Error() }

func (e blockedError) Unwrap() error { return e.cause }

// Is matches any problem of the same node.
func (e blockedError) Is(target error) bool {
	other, ok := target.(blockedError) //nolint:errorlint // errors.Is does not unwrap its target
	return ok && other.node == e.node
}

// agentProblem returns what keeps an agent from applying its spec, or nil.
func agentProblem(n observe.Node) error {
	p := firstProblem(n.Status.Problems)
	switch {
	case p == nil:
		return nil
	case p.Passing:
		return retryingError{problemError(n.Name, *p)}
	}
	return problemError(n.Name, *p)
}

// retryingError is a problem that the agent retries automatically.
type retryingError struct{ error }

func (e retryingError) Unwrap() error { return e.error }

// checkHostWork fails for each agent that has a problem and still has work to do, although its engine runs.
func (w *Apply) checkHostWork(ctx context.Context) error {
	nodes := observe.Agents(ctx, w.cluster(), w.active())
	troubled := slices.DeleteFunc(nodes.Names(), func(name string) bool { return agentProblem(nodes[name]) == nil })
	pending := observe.Pendings(ctx, w.cluster(), troubled)
	var errs []error
	for _, name := range troubled {
		if left := pending[name].Operations; len(left) > 0 {
			errs = append(errs, fmt.Errorf("%w\nnode %s: this remains to be done: %s", agentProblem(nodes[name]), name, left[0]))
		}
	}
	return errors.Join(errs...)
}
