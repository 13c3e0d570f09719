// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build programs && long

package fault

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/chance"
)

// rateSettings returns the names of the settings that slow the workload: that of its token, and that of the client node.
func (e *engine) rateSettings(ctx context.Context) ([]string, error) {
	token, err := e.api.OwnACLToken(ctx)
	if err != nil {
		return nil, err
	}
	return []string{settings.TokenRate + token.AccessorID, settings.NodeRate + e.in.client().name}, nil
}

// limitRate slows the workload for a few seconds. It excuses nothing: a refused request must have had no effect. Errors are
// expected, because other faults overlap.
func (e *engine) limitRate(ctx context.Context, rnd *rand.Rand) {
	names, err := e.rateSettings(ctx)
	if err != nil {
		return
	}
	name, rate := chance.Pick(rnd, names...), fmt.Sprint(chance.Pick(rnd, 1, 3, 10))
	err = e.api.SetSettings(ctx, map[string]*string{name: &rate})
	e.in.Note("%s: %s is set to %s: %v", e.name, name, rate, err)
	if err == nil {
		e.in.client().countRateRefusals(ctx, 3*time.Second+chance.UpTo(rnd, 5*time.Second))
	}
	err = e.api.SetSettings(ctx, map[string]*string{name: nil})
	e.in.Note("%s: %s is removed: %v", e.name, name, err)
}

// countRateRefusals reads above every rate that limitRate draws.
func (e *engine) countRateRefusals(ctx context.Context, during time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, during)
	defer cancel()
	for ctx.Err() == nil {
		_, _, err := e.api.Get(ctx, "rate-limited", api.Read{Consistency: api.Consistent})
		if refusal, ok := errors.AsType[*api.Error](err); ok && refusal.Status == http.StatusTooManyRequests {
			e.in.Count("refusals by a rate")
		}
		sleepUnlessDone(ctx, 50*time.Millisecond)
	}
}

// liftRates removes the rates that limitRate could not.
func (es *engines) liftRates() {
	es.await("no rate is set", processConvergeTime, func(ctx context.Context) error {
		names, err := es.all[0].rateSettings(ctx)
		if err != nil {
			return err
		}
		removals := map[string]*string{}
		for _, name := range names {
			removals[name] = nil
		}
		return es.all[0].api.SetSettings(ctx, removals)
	})
}
