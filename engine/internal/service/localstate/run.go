// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package localstate

import (
	"cmp"
	"context"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/budget"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/probe"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/servicedef"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

// reapEvery is how often the agent looks for services that have been critical for too long.
const reapEvery = 30 * time.Second

// successorLocked returns a check that is not started yet. It continues with the status of the check that it replaces,
// as in Consul, so that registering again cannot make a failing service look healthy.
func (a *Agent) successorLocked(d servicedef.Check, configured bool, client budget.Client) *check {
	c := &check{def: d, configured: configured, token: d.Token, charge: charge{client: client}}
	c.def.Token = ""
	if old := a.mu.checks[d.CheckID]; old != nil && old.def.ServiceID == d.ServiceID {
		c.status, c.output, c.critical, c.changed = old.status, old.output, old.critical, old.changed
	}
	c.setStatus(cmp.Or(c.status, d.Status, api.HealthCritical))
	return c
}

// startLocked adds a check and runs it.
func (a *Agent) startLocked(c *check) {
	id := c.def.CheckID
	a.mu.checks[id] = c
	a.mu.checkIDs.add(FoldID(id), id)
	a.mu.checksOf.add(c.def.ServiceID, id)
	a.chargeLocked(&c.charge, checkBytes(&c.def)+a.tagBytesLocked(c.def.ServiceID))
	a.runLocked(c)
}

// runLocked starts the goroutine of a check, unless the agent is passive.
func (a *Agent) runLocked(c *check) {
	ctx, stop := context.WithCancel(a.ctx)
	c.stop, c.waiting = stop, time.Time{}
	a.reviseChecksLocked()
	switch kind, forbidden := c.def.Kind(), a.forbids(&c.def, c.configured); {
	case a.mu.passive:
	case ctx.Err() != nil: // Close may be waiting already
	case forbidden != nil:
		c.setStatus(api.HealthCritical)
		c.output = forbidden.Error()
	case kind == servicedef.TTL:
		c.until = time.Now().Add(time.Duration(c.def.TTL))
		a.wg.Go(func() { a.expire(ctx, c) })
	case kind == servicedef.Alias:
		stop() // its group has the goroutine
		c.stop = a.followLocked(c)
	case c.def.Interval > 0:
		a.wg.Go(func() { a.repeat(ctx, c) })
	}
	c.noteCritical()
}

// stopLocked reverses startLocked.
func (a *Agent) stopLocked(c *check) {
	c.stop()
	c.endDeferral()
	a.refundLocked(&c.charge)
	id := c.def.CheckID
	delete(a.mu.checks, id)
	a.mu.checkIDs.remove(FoldID(id), id)
	a.mu.checksOf.remove(c.def.ServiceID, id)
	a.reviseChecksLocked()
}

func (c *check) setStatus(status string) {
	if c.status != status {
		c.status, c.changed = status, time.Now().UTC().Truncate(time.Second)
	}
}

func (c *check) setOutput(output string) {
	if limit := min(cmp.Or(c.def.OutputMaxSize, servicedef.MaxOutput), servicedef.MaxOutput); len(output) > limit {
		output = strings.Clone(output[:limit]) // a substring would retain all of it
	}
	c.output = strings.ToValidUTF8(output, "?") // the catalog returns the output in this form too
}

func (c *check) noteCritical() {
	if c.status != api.HealthCritical {
		c.critical = time.Time{}
	} else if c.critical.IsZero() {
		c.critical = time.Now()
	}
}

// A cause is where the result of a check comes from.
type cause string

const (
	byProbe  cause = "its probe"
	byUpdate cause = "an update through the API"
	byExpiry cause = "its TTL expired"
	byAlias  cause = "the checks that it follows"
	byOwner  cause = "the agent that runs it"
)

// logTransition omits the output, which may contain secrets.
func (a *Agent) logTransition(c *check, was string, why cause) {
	log := a.cfg.Logger.Warn
	if c.status == api.HealthPassing {
		log = a.cfg.Logger.Info
	}
	log("a check changed its status", "check", c.def.CheckID, "service", c.def.ServiceID, "from", was, "to", c.status, "cause", string(why))
}

// setLocked records a result.
func (a *Agent) setLocked(c *check, status, output string, why cause) {
	was := c.status
	previous := c.output
	c.setStatus(status)
	c.setOutput(output)
	c.noteCritical()
	if was != status || previous != c.output {
		a.reviseChecksLocked()
	}
	if was != status {
		a.logTransition(c, was, why)
		a.noteLocked(&change{}, checkKey(c.def.CheckID), c.def.ServiceID, true, true)
	} else if previous != c.output {
		a.deferOutputLocked(c, previous == "" && status != api.HealthPassing)
	}
}

// expire marks a TTL check critical whenever it is not renewed in time.
func (a *Agent) expire(ctx context.Context, c *check) {
	for {
		a.mu.Lock()
		left := time.Until(c.until)
		if left <= 0 {
			if ctx.Err() == nil && c.status != api.HealthCritical {
				a.setLocked(c, api.HealthCritical, strings.TrimSuffix("Check TTL expired (last output before timeout follows): "+c.output, " (last output before timeout follows): "), byExpiry)
			}
			// A renewal from now on cannot expire sooner than its TTL. A tiny TTL must not make this loop spin.
			left = max(time.Duration(c.def.TTL), servicedef.MinInterval)
		}
		a.mu.Unlock()
		if !retry.Sleep(ctx, left) {
			return
		}
	}
}

// repeat runs a check at its interval. The first delay is random, to spread out checks that were registered together.
func (a *Agent) repeat(ctx context.Context, c *check) {
	a.mu.Lock()                                                         // Open may still remove the check, which then must not run
	every := max(time.Duration(c.def.Interval), servicedef.MinInterval) // a stored check has not been validated
	r := runner{client: c.charge.client, service: c.def.ServiceID, descriptors: probe.Descriptors(&c.def)}
	a.mu.Unlock()
	for wait := rand.N(every); retry.Sleep(ctx, wait); wait = every {
		var status, output string
		var ok bool
		waiting := func(since time.Time) {
			a.mu.Lock()
			defer a.mu.Unlock()
			c.waiting = since
		}
		a.runInTurn(ctx, &r, waiting, func(ctx context.Context, grow func(int64) error) { status, output, ok = a.probe(ctx, c, grow) })
		a.mu.Lock()
		if c.waiting = (time.Time{}); ok && ctx.Err() == nil {
			a.setLocked(c, c.applyThresholds(status), output, byProbe)
		}
		a.mu.Unlock()
	}
}

// applyThresholds records a result and returns the new status, applying the thresholds for consecutive successes and failures.
func (c *check) applyThresholds(status string) string {
	if status != api.HealthCritical {
		c.good, c.bad = c.good+1, 0
		if c.good >= c.def.SuccessBeforePassing {
			return status
		}
		return c.status
	}
	c.good, c.bad = 0, c.bad+1
	critical := max(c.def.FailuresBeforeCritical, 1)
	warning := max(c.def.FailuresBeforeWarning, 1)
	if c.def.FailuresBeforeWarning == 0 {
		warning = critical
	}
	switch {
	case c.bad >= critical:
		return api.HealthCritical
	case c.bad >= warning:
		return api.HealthWarning
	}
	return c.status
}

// reap deregisters the services that have been critical for longer than a check's DeregisterCriticalServiceAfter. The
// status of a delayed check is no evidence. Nor is any while changes are unverified, because an alias may follow them.
func (a *Agent) reap() {
	now := time.Now()
	due := map[string]bool{}
	a.mu.Lock()
	if a.mu.passive || len(a.mu.unverified) > 0 {
		a.mu.Unlock()
		return
	}
	for _, c := range a.mu.checks {
		after := time.Duration(c.def.DeregisterCriticalServiceAfter)
		if after > 0 && c.def.ServiceID != "" && !c.critical.IsZero() && now.Sub(c.critical) > after && c.waiting.IsZero() {
			due[c.def.ServiceID] = true
		}
	}
	for id := range due {
		a.putServiceLocked(&change{}, id, nil)
	}
	a.mu.Unlock()
	for id := range due {
		a.cfg.Logger.Info("deregistered a service that was critical for too long", "service", id)
	}
}
