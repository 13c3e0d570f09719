// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package run

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/step"
)

// watchInterval is the time between two observations of a soaking server. A crash or a failed verification in between still shows.
const watchInterval = time.Second

// A watch checks that servers stay healthy.
type watch struct {
	// observe returns all servers, without the findings that pass within seconds.
	observe func(context.Context) []plan.Node
	// duration is how long they must stay healthy. Time in which they cannot be observed does not count, and is limited to silence
	// at a stretch.
	duration, silence time.Duration
	steps             step.Options
}

// run waits until the named servers are healthy, and then until they have stayed so.
func (c watch) run(ctx context.Context, names []string) error {
	first, err := c.awaitHealthy(ctx, names)
	if err != nil {
		return err
	}
	who := "node " + strings.Join(names, " and ")
	c.steps.Progress(fmt.Sprintf("%s: wait until it has stayed healthy for %v", who, c.duration))
	var healthyFor time.Duration
	lastSeen, blind := time.Now(), false
	for healthyFor < c.duration {
		retry.Sleep(ctx, min(watchInterval, c.duration))
		nodes := c.observe(ctx)
		if ctx.Err() != nil { // an interrupted observation reports nodes as unreachable
			return fmt.Errorf("%s has been healthy for %v of %v: %w", who, healthyFor.Round(time.Second), c.duration, context.Cause(ctx))
		}
		why, certain := judge(first, nodes)
		switch {
		case why == "":
			if !blind {
				healthyFor += time.Since(lastSeen)
			}
			lastSeen, blind = time.Now(), false
		case certain || time.Since(lastSeen) > c.silence:
			return notHealthy(fmt.Sprintf("after %v of %v: %s", healthyFor.Round(time.Second), c.duration, why))
		default:
			blind = true
		}
	}
	c.steps.Progress(fmt.Sprintf("%s: it has stayed healthy for %v", who, c.duration))
	return nil
}

// awaitHealthy returns the named servers at the first observation in which they are healthy.
func (c watch) awaitHealthy(ctx context.Context, names []string) (watched []plan.Node, err error) {
	err = step.HealthGate(func(ctx context.Context) (why string, _ error) {
		watched = slices.DeleteFunc(c.observe(ctx), func(n plan.Node) bool { return !slices.Contains(names, n.Name) })
		for _, n := range watched {
			if n.VerificationError != "" { // it stays until the engine restarts
				return "", notHealthy(n.VerificationError)
			}
			why = cmp.Or(why, n.Unhealthy())
		}
		return why, nil
	}).Wait(ctx, c.steps)
	if errors.Is(err, step.ErrGateTimeout) {
		err = notHealthy(err.Error())
	}
	return watched, err
}

// judge returns why one of the servers in first has not stayed healthy, or the empty string. That is not certain if it may only
// follow from an agent that did not respond.
func judge(first, now []plan.Node) (why string, certain bool) {
	for _, was := range first {
		n := now[slices.IndexFunc(now, func(n plan.Node) bool { return n.Name == was.Name })] // every observation has all servers
		switch {
		case n.VerificationError != "":
			return n.VerificationError, true
		case !n.Started.IsZero() && !n.Started.Equal(was.Started):
			return "node " + n.Name + ": the engine has exited and started again", true
		}
		own := n
		own.Findings = slices.DeleteFunc(slices.Clone(n.Findings), func(f health.Finding) bool { return f.Node == "" })
		if !n.Unreachable() && own.Unhealthy() != "" {
			return own.Unhealthy(), true
		}
		why = cmp.Or(why, n.Unhealthy())
	}
	return why, !slices.ContainsFunc(now, plan.Node.Unreachable)
}

func notHealthy(why string) error {
	return &problem.Error{Field: "rollout.min_healthy_time", What: "A server did not stay healthy, so the rollout has stopped", Why: why}
}
