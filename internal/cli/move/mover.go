// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package move

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cli/migrate"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/formatlevel"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

const (
	// patience is how long a step is repeated after transient errors. It exceeds an election and the longest lock delay.
	patience   = 70 * time.Second
	retryDelay = 250 * time.Millisecond
	// fleetPatience is how long a switch waits for machines that lag. A node retries a refused service every 10 s, and by
	// default an agent retries a fenced write for up to 21 s.
	fleetPatience = 30 * time.Second
	fleetPoll     = time.Second
	// reportPatience is how long the status after a switch waits for the machines to report it.
	reportPatience = 10 * time.Second
)

// A Cluster is a connected cluster with its description.
type Cluster struct {
	migrate.Target
	Info migrate.Info
}

// A Mover runs one command of a move. One goroutine uses it.
type Mover struct {
	options  migrate.Options // of the copy
	holdfast Cluster
	consul   *Cluster // nil if the operator has named none
	keeper   migrate.Keeper
	fleet    migrate.Fleet

	move      migrateproto.Move // as this process last saw it
	copy      *migrate.Copy     // nil until the clusters are compared
	sealed    bool              // a server of Consul refused reads when the fence was last inspected
	back      bool              // this process switches back
	canceling bool              // this process ends a switch, and copies nothing
	pause     time.Duration     // of this process's switch
}

func refusal(why, next string) error {
	return &problem.Cause{What: "the step was refused", Why: why, Next: next}
}

// New returns a Mover. consul may be nil for Status and Finalize. o.Progress must be set.
func New(ctx context.Context, holdfast Cluster, consul *Cluster, o *migrate.Options) (*Mover, error) {
	m := &Mover{options: *o, holdfast: holdfast, consul: consul, move: holdfast.Info.Move}
	var isHoldfast, isConsul bool
	m.keeper, isHoldfast = migrate.KeeperOf(holdfast.Target)
	if level := holdfast.Info.Level; !isHoldfast || level < formatlevel.Floor {
		return nil, refusal(fmt.Sprintf("the cluster has format level %d, and a move needs level %d", level, formatlevel.Floor), "Upgrade all servers, and run holdfast operator level -raise.")
	}
	if consul == nil {
		return m, nil
	}
	m.fleet, isConsul = migrate.FleetOf(consul.Target)
	if !isConsul || m.fleet.CheckAddresses(ctx) != nil {
		return nil, refusal("an address of Consul is not that of one of its servers", "Set -consul-addr or CONSUL_HTTP_ADDR to the servers of Consul.")
	}
	if m.move.Phase.Active() && m.move.Source != consul.Info.Name() {
		return nil, refusal(fmt.Sprintf("the move is from %s, and the address is that of %s", m.move.Source, consul.Info.Name()), "Check -consul-addr.")
	}
	return m, nil
}

// Persist repeats a step while it fails with a transient error, as during an election.
func Persist(ctx context.Context, progress func(string, ...any), step func(context.Context) error) error {
	var failingSince time.Time
	for said := ""; ; {
		err := step(ctx)
		if failingSince.IsZero() {
			failingSince = time.Now()
		}
		if !migrate.IsTransient(err) || time.Since(failingSince) > patience {
			return err
		}
		if err.Error() != said {
			said = err.Error()
			progress("Retrying: %v", err)
		}
		if !retry.Sleep(ctx, retryDelay) {
			return ctx.Err()
		}
	}
}

func (m *Mover) persist(ctx context.Context, step func(context.Context) error) error {
	return Persist(ctx, m.options.Progress, step)
}

// step changes the phase. The caller sets the fields of s other than Revision and Consent.
func (m *Mover) step(ctx context.Context, s *migrateproto.Step) error {
	return m.stepAfter(ctx, s, func(context.Context) error { return nil })
}

// stepAfter is like step, and calls before ahead of each attempt that may change the phase.
func (m *Mover) stepAfter(ctx context.Context, s *migrateproto.Step, before func(context.Context) error) error {
	from, sent := m.move.Phase, false
	err := m.persist(ctx, func(ctx context.Context) error {
		if sent { // the response may have been lost
			now, err := m.keeper.Move(ctx)
			if err != nil {
				return err
			}
			if now.Phase == s.To {
				m.move = now
			}
			if now.Phase == s.To && !s.To.LeadsTo(s.To) {
				return nil
			}
		}
		if m.move.Phase == from {
			if err := before(ctx); err != nil {
				return err
			}
		}
		sent, s.Revision, s.Consent = true, m.move.Revision, m.consent()
		next, err := m.keeper.Step(ctx, s)
		if err == nil {
			m.move = next
		}
		return err
	})
	if err == nil && from != s.To {
		m.options.Progress("The phase is now %s", s.To)
	}
	return err
}

// unchanged returns an error if another process has taken a step.
func (m *Mover) unchanged(ctx context.Context) error {
	now, err := m.keeper.Move(ctx)
	if err == nil && now.Revision != m.move.Revision {
		return refusal("another process has continued the move", "Run holdfast migrate -status.")
	}
	return err
}

// consent returns what the operator has accepted for this command.
func (m *Mover) consent() migrateproto.Consent {
	if m.canceling {
		return m.move.Consent
	}
	o := &m.options
	return migrateproto.Consent{
		SkipUnsupported: o.SkipUnsupported, AllowWiderAccess: o.AllowWiderAccess, Overwrite: o.Overwrite, Prune: o.Prune, Back: m.back,
	}
}

// fence repeats a call that returns the state of the fence.
func (m *Mover) fence(ctx context.Context, call func(context.Context) (migrate.Fence, error)) (fence migrate.Fence, err error) {
	err = m.persist(ctx, func(ctx context.Context) (err error) {
		fence, err = call(ctx)
		return err
	})
	m.sealed = fence.AnySealed()
	return fence, err
}

// survey reads the machines from both clusters.
func (m *Mover) survey(ctx context.Context, phase migrateproto.Phase) (*survey, error) {
	tables, err := m.holdfast.Tables(ctx)
	if err != nil {
		return nil, err
	}
	s := &survey{holdfast: tables.Agents, gossipOnly: m.sealed || !phase.ServedByConsul()}
	if s.gossipOnly {
		s.consul, err = m.fleet.Members(ctx)
		return s, err
	}
	s.consul, err = m.fleet.Agents(ctx)
	if err != nil {
		return nil, err
	}
	s.sessions, err = m.fleet.Sessions(ctx)
	return s, err
}

// awaitFleet returns an error unless all machines are ready for the next switch, or become so soon. It calls between between two
// surveys.
func (m *Mover) awaitFleet(ctx context.Context, between func(context.Context) error) error {
	var remaining []Machine
	for start := time.Now(); ; {
		var s *survey
		err := m.persist(ctx, func(ctx context.Context) (err error) {
			s, err = m.survey(ctx, m.move.Phase)
			return err
		})
		if err != nil {
			return err
		}
		now := s.remaining(m.move.Phase)
		lasting := now
		if remaining != nil {
			lasting = persisting(remaining, now)
		} else if len(now) > 0 && mayPass(now) {
			m.options.Progress("Waiting for machine %s: %s", now[0].Node, now[0].Reason)
		}
		if len(lasting) == 0 {
			return nil
		}
		if !mayPass(lasting) || time.Since(start) > fleetPatience {
			why := fmt.Sprintf("machines are not ready (%d), such as %s: %s", len(lasting), lasting[0].Node, lasting[0].Reason)
			return refusal(why, "Correct that. To leave a machine behind, stop both its agent and its client node.")
		}
		remaining = now
		if err := between(ctx); err != nil {
			return err
		}
	}
}

func rest(ctx context.Context, d time.Duration) error {
	retry.Sleep(ctx, d)
	return ctx.Err()
}

// awaitReports keeps the status after a switch from listing the machines that are only about to report it.
func (m *Mover) awaitReports(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, reportPatience)
	defer cancel()
	for retry.Sleep(ctx, retryDelay) {
		found, err := m.survey(ctx, m.move.Phase)
		if err != nil {
			return // the status tries again, and shows the error
		}
		remaining := found.remaining(m.move.Phase)
		if len(remaining) == 0 || !mayPass(remaining) {
			return
		}
	}
}

// Status reads where the move stands. It fails only if Holdfast cannot be read.
func (m *Mover) Status(ctx context.Context) (*Status, error) {
	if m.pause > 0 {
		m.awaitReports(ctx)
	}
	move, err := m.keeper.Move(ctx)
	if err != nil {
		return nil, err
	}
	s := &Status{Phase: move.Phase, Remaining: []Machine{}, PauseSeconds: seconds(m.pause)}
	switch {
	case move.Phase.ServedByConsul():
		s.ExpectedPauseSeconds = seconds(move.Pause)
	case m.pause == 0:
		s.PauseSeconds = seconds(move.Pause)
	}
	if m.copy != nil {
		s.Report = m.copy.Report()
	}
	var fence fenceState
	if move.Phase != migrateproto.Finalized {
		fence, err = m.describeConsul(ctx, s)
	}
	if err != nil {
		s.Unknown = err.Error()
	}
	a := advise(move.Phase, err == nil && len(s.Remaining) == 0, fence)
	consent := m.consent()
	if consent == (migrateproto.Consent{Back: m.back}) { // this command has no such flags
		consent = move.Consent
	}
	s.Before, s.Next, s.Revert = a.before, withConsent(a.next, &consent), withConsent(a.revert, &consent)
	return s, nil
}

// describeConsul adds the machines and the fence to a status.
func (m *Mover) describeConsul(ctx context.Context, s *Status) (fenceState, error) {
	if m.consul == nil {
		return fenceState{}, errors.New("no server of Consul responds at -consul-addr or CONSUL_HTTP_ADDR")
	}
	fence, err := m.fleet.Fence(ctx)
	if err != nil {
		return fenceState{}, err
	}
	m.sealed = fence.AnySealed()
	found, err := m.survey(ctx, s.Phase)
	if err != nil {
		return stateOf(fence), err
	}
	s.Fenced, s.Machines, s.Remaining = fence.Complete(), found.machines(), found.remaining(s.Phase)
	agents := alive(found.consul)
	s.Prepared = s.Machines
	for _, machine := range s.Remaining {
		if agent := agents[strings.ToLower(machine.Node)]; agent != nil && !agent.Server {
			s.Prepared--
		}
	}
	return stateOf(fence), nil
}

func seconds(d time.Duration) float64 { return d.Round(time.Millisecond).Seconds() }

// Finalize ends the move, so that client nodes stop using Consul's agents.
func (m *Mover) Finalize(ctx context.Context) error {
	if m.move.Phase == migrateproto.Finalized {
		return nil
	}
	if err := m.require(migrateproto.Switched); err != nil {
		return err
	}
	return m.step(ctx, &migrateproto.Step{To: migrateproto.Finalized})
}

// Withdraw precedes the abort of a move. It returns an error if a server of Consul has the fence in its files, which would stop
// Consul at some later reload or restart. unchecked names the servers for which that is unknown.
func (m *Mover) Withdraw(ctx context.Context) (unchecked []string, _ error) {
	if err := m.require(migrateproto.Preparing); err != nil {
		return nil, err
	}
	// The step stops a switch that another process has begun, which could otherwise fence Consul after the check.
	m.canceling = true
	if err := m.step(ctx, &migrateproto.Step{To: migrateproto.Preparing}); err != nil {
		return nil, err
	}
	m.options.Progress("Reloading the servers of Consul, to check that none has the fence in its files")
	fence, err := m.fence(ctx, func(ctx context.Context) (fence migrate.Fence, err error) {
		fence, unchecked, err = m.fleet.Uncover(ctx)
		return fence, err
	})
	if err == nil && fence.Any() {
		next := removeFence + " Then run the command again without delay, which lifts it: Consul stops if a fenced server becomes its leader."
		err = refusal("the fence is still in Consul's files: after a reload, "+fence.Remains(), next)
	}
	return unchecked, err
}

// require returns an error unless the move is in one of the phases.
func (m *Mover) require(phases ...migrateproto.Phase) error {
	switch {
	case slices.Contains(phases, m.move.Phase):
		return nil
	case m.move.Phase == migrateproto.NoMove:
		return refusal("no move has started", "Run "+prepareCommand+".")
	}
	return refusal(fmt.Sprintf("the move is in the phase %q", m.move.Phase), "Run holdfast migrate -status for its next step.")
}
