// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package rotation

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/step"
)

// Agent is the part of an agent's API that a rotation uses. *agentapi.Client implements it. Calls to an unresponsive
// agent return problem.ErrAgentUnreachable.
type Agent interface {
	PKI(ctx context.Context) (agentapi.PKI, error)
	MakeCA(ctx context.Context, ca agentapi.NewCA) (agentapi.PKI, error)
	ExportPKI(ctx context.Context, to ...string) (agentapi.PKIBundle, error)
	ImportPKI(ctx context.Context, b agentapi.PKIBundle) (agentapi.PKI, error)
	IssueCertificate(ctx context.Context) (agentapi.PKI, error)
	ForgetCAs(ctx context.Context) (agentapi.PKI, error)
}

// awaitBound is how long to wait for an engine to load new files. The engine is notified immediately, and also polls
// every ten seconds. The interval between queries doubles from awaitFirst to awaitMaxInterval, because a query may be a
// command on a remote machine.
const (
	awaitBound       = 40 * time.Second
	awaitFirst       = 200 * time.Millisecond
	awaitMaxInterval = 2 * time.Second
)

// Run brings the nodes to want, one step at a time. nodes must contain all nodes of the cluster. If tell is not nil, it
// is called after each step, with the Step as the only format argument. After an error or an interruption at any point,
// another call resumes the rotation.
func Run(ctx context.Context, nodes map[string]Agent, want Want, tell func(format string, args ...any)) error {
	var last Step
	touched := map[string]bool{}
	next := func(ctx context.Context) (*step.Step, error) {
		said, silent, err := Ask(ctx, nodes)
		if err != nil {
			return nil, err
		}
		want.Silent = silent
		steps, err := Plan(said, want)
		if len(steps) == 0 {
			return nil, err
		}
		s := steps[0]
		if s == last {
			return nil, fmt.Errorf("%v: the agent completed the step, but its status does not show it", s)
		}
		return &step.Step{Text: s.String(), Do: func(ctx context.Context) error {
			if err := runStep(ctx, nodes, said, want, s); err != nil {
				return err
			}
			if tell != nil {
				tell("%v", s)
			}
			last, touched[s.Node] = s, true
			return nil
		}}, nil
	}
	if err := step.Run(ctx, next, step.Options{}); err != nil {
		return err
	}
	return awaitAll(ctx, nodes, touched)
}

// awaitAll waits for the engines of the nodes that were changed.
func awaitAll(ctx context.Context, nodes map[string]Agent, touched map[string]bool) error {
	for _, n := range slices.Sorted(maps.Keys(touched)) {
		if err := await(ctx, nodes[n]); err != nil {
			return fmt.Errorf("%v: %w", Step{Do: Await, Node: n}, err)
		}
	}
	return nil
}

// Ask returns the state that each node reports, and the sorted names of the unresponsive nodes.
func Ask(ctx context.Context, nodes map[string]Agent) (said map[string]agentapi.PKI, silent []string, err error) {
	names := slices.Sorted(maps.Keys(nodes))
	answers, errs := make([]agentapi.PKI, len(names)), make([]error, len(names))
	var wg sync.WaitGroup
	for i, n := range names {
		wg.Go(func() { answers[i], errs[i] = nodes[n].PKI(ctx) })
	}
	wg.Wait()
	if ctx.Err() != nil {
		return nil, nil, ctx.Err()
	}
	said = map[string]agentapi.PKI{}
	for i, n := range names {
		switch {
		case errors.Is(errs[i], problem.ErrAgentUnreachable):
			silent = append(silent, n)
		case errs[i] != nil:
			err = errors.Join(err, fmt.Errorf("%s: %w", n, errs[i]))
		default:
			said[n] = answers[i]
		}
	}
	if len(said) == 0 && err == nil && len(silent) > 0 {
		err = fmt.Errorf("%w: %s: %w", ErrSilent, strings.Join(silent, ", "), errors.Join(errs...))
	}
	return said, silent, err
}

func runStep(ctx context.Context, nodes map[string]Agent, said map[string]agentapi.PKI, want Want, s Step) error {
	n := nodes[s.Node]
	var err error
	switch s.Do {
	case Make:
		_, err = n.MakeCA(ctx, agentapi.NewCA{Cluster: want.Cluster, Node: s.Node, Rotation: s.Rotation})
	case Import:
		var b agentapi.PKIBundle
		if b, err = export(ctx, nodes[s.From], s.Node, said[s.Node].Recipient); err != nil {
			return fmt.Errorf("%s did not export it: %w", s.From, err)
		}
		b.Node = s.Node
		_, err = n.ImportPKI(ctx, b)
	case Trust, Sign:
		err = takeAsClientNode(ctx, nodes, want, s)
	case Await:
		err = await(ctx, n)
	case Issue:
		_, err = n.IssueCertificate(ctx)
	case Forget:
		_, err = n.ForgetCAs(ctx)
	}
	return err
}

// export returns the CA key for a server. It names that server if it can, so that the sender can check its role too.
func export(ctx context.Context, from Agent, server, recipient string) (agentapi.PKIBundle, error) {
	if named, ok := from.(agentapi.ServerExporter); ok {
		return named.ExportPKIToServer(ctx, server, []string{recipient})
	}
	return from.ExportPKI(ctx, recipient)
}

// await waits until the node's engine uses the node's current certificates.
func await(ctx context.Context, n Agent) error {
	bounded, cancel := context.WithTimeout(ctx, awaitBound)
	defer cancel()
	backoff := retry.Backoff{Min: awaitFirst, Max: awaitMaxInterval}
	behind := "it was not queried"
	for {
		p, err := n.PKI(bounded)
		switch {
		case err == nil && p.Behind == "":
			return nil
		case err == nil:
			behind = p.Behind
		case bounded.Err() == nil:
			return err
		}
		if !backoff.Wait(bounded) {
			if ctx.Err() != nil {
				return ctx.Err()
			}
			return fmt.Errorf("after %v: %s. Steps that could disconnect it were not run; check the engine, then resume", awaitBound, behind)
		}
	}
}
