// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

const (
	observeInterval  = time.Second
	progressInterval = 15 * time.Second
	statusTimeout    = 10 * time.Second
)

// observations are the worst values that a monitor has seen since its baseline.
type observations struct {
	growth        int64 // bytes of resident memory, of one engine
	slowestStatus time.Duration
	agentErr      error
	exit          string // how an engine exited
}

// monitor observes the engines through their agents, and prints the progress.
type monitor struct {
	observations
	cluster *cluster
	load    *load
	say     func(format string, args ...any)

	baseline, latest [servers]sample
	returned         [servers]bool // see failedBack
	printed          time.Time
}

// sample is one observation of a machine.
type sample struct {
	engine   agentapi.Engine
	failover api.Failover // of the last response of the engine
	resident int64
	took     time.Duration
	err      error
}

func (m *monitor) observe(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	_ = m.cluster.each(func(n *machine) error { // the samples have the errors
		s, start := &m.latest[n.index], time.Now()
		status, err := n.agent.Status(ctx)
		if s.took, s.err = time.Since(start), err; err == nil {
			s.engine = status.Engine
		}
		if s.engine.Stores != nil && len(s.engine.Stores.Stores) > 0 {
			s.failover = s.engine.Stores.Stores[0].Failover
		}
		s.resident = n.resident(s.engine.PID)
		return nil
	})
	for i, s := range m.latest {
		m.growth = max(m.growth, s.resident-m.baseline[i].resident)
		m.slowestStatus, m.agentErr = max(m.slowestStatus, s.took), cmp.Or(m.agentErr, s.err)
		if was := m.baseline[i].engine.PID; was != 0 && (s.engine.PID != was || s.resident == 0) {
			m.exit = cmp.Or(m.exit, m.cluster.machines[i].name+": "+cmp.Or(s.engine.LastExit, "the agent has not reported why"))
		}
	}
	if time.Since(m.printed) >= progressInterval {
		m.printed = time.Now()
		var machines []string
		for i, s := range m.latest {
			machines = append(machines, fmt.Sprintf("%s: %d MiB, %s, %d MiB pending", m.cluster.machines[i].name, s.resident>>20, s.failover.Active, s.failover.PendingBytes>>20))
		}
		m.say("%v; %s", m.load.phase.Load().snapshot(), strings.Join(machines, "; "))
	}
}

// setBaseline forgets what was observed so far.
func (m *monitor) setBaseline(ctx context.Context) error {
	m.observe(ctx)
	m.baseline, m.observations = m.latest, observations{}
	for i, s := range m.baseline {
		if s.err != nil || s.resident == 0 {
			return errors.Join(fmt.Errorf("the engine of %s does not run before the stall", m.cluster.machines[i].name), s.err)
		}
	}
	return nil
}

// watchFor observes the cluster for d.
func (m *monitor) watchFor(ctx context.Context, d time.Duration) error {
	end := time.Now().Add(d)
	return m.watchUntil(ctx, d+time.Minute, func() bool { return time.Now().After(end) })
}

func (m *monitor) watchUntil(ctx context.Context, timeout time.Duration, done func() bool) error {
	return retry(ctx, timeout, observeInterval, func() error {
		if m.observe(ctx); !done() {
			return errors.New("the logs have not failed back")
		}
		return nil
	})
}

// servingFromSideDisks checks that every agent responds, every log is on its side disk, and every server accepts a write.
func (m *monitor) servingFromSideDisks(ctx context.Context) error {
	m.observe(ctx)
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	return m.cluster.each(func(n *machine) error {
		switch s := m.latest[n.index]; {
		case s.err != nil:
			return fmt.Errorf("the agent of %s: %w", n.name, s.err)
		case s.failover.Active != "secondary":
			return fmt.Errorf("the log of %s is not on its side disk", n.name)
		}
		client, err := m.cluster.client(n, m.cluster.token)
		if err != nil {
			return err
		}
		defer client.Close()
		if err := client.Put(ctx, keyPrefix+n.name, nil, api.Write{}); err != nil {
			return fmt.Errorf("writing to %s: %w", n.name, err)
		}
		return nil
	})
}

// failedBack reports whether each log has been seen back on its data disk. On a busy machine it may fail over again.
func (m *monitor) failedBack() bool {
	for i, s := range m.latest {
		m.returned[i] = m.returned[i] || s.err == nil && s.engine.Stores != nil && s.failover.Active == "primary"
	}
	return !slices.Contains(m.returned[:], false)
}

// retry calls f until it succeeds, and returns its last error after the timeout.
func retry(ctx context.Context, timeout, interval time.Duration, f func() error) error {
	_, err := wait.Poll(ctx, interval, timeout, func(context.Context) error { return f() })
	if err == nil {
		return nil
	}
	return cmp.Or(ctx.Err(), fmt.Errorf("after %v: %w", timeout, err))
}
