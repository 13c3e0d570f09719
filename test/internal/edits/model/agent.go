// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/build"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/edits"
)

// agent implements the agent's API for a machine.
type agent struct{ *machine }

var (
	_ agentapi.Applies   = agent{}
	_ agentapi.Converter = agent{}
	_ agentapi.Signer    = agent{}
)

// act is World.change for a request that modifies the node.
func (a agent) act(do func()) {
	a.w.change(func() {
		do()
		a.w.acted()
	})
}

// converge does the agent's next work, in the real agent's order.
func (m *machine) converge() {
	if !m.up() || m.spec == nil {
		return
	}
	m.provision()
	if m.script != nil || (!m.placed && len(m.dueSteps(m.spec)) > 0) {
		return
	}
	if !m.spec.IsClient() {
		if m.disk() == nil {
			m.w.disks[m.node] = &disk{id: m.w.newID(), node: m.node, cluster: m.spec.Cluster, backend: m.spec.RaftLogStore.Backend}
		}
		m.certify()
	}
	if m.pki.Certificate == nil {
		return
	}
	m.placed = true
	if m.engine == nil && !m.stopped && !m.expelled() {
		m.engine = &engine{started: m.spec, binary: m.agent, readyAt: time.Now().Add(startTime)}
	}
	if m.engine != nil && m.engine.loaded != m.spec {
		m.engine.loaded = m.spec
		m.engine.outdated = agentapi.RestartRequired(m.engine.started, m.spec)
	}
}

func (a agent) Status(context.Context) agentapi.Status {
	time.Sleep(a.w.latency())
	a.w.mu.Lock()
	defer a.w.mu.Unlock()
	st := agentapi.Status{Node: a.node, Spec: a.spec, Engine: a.engineStatus()}
	st.Agent = agentapi.Agent{Version: a.w.version(a.agent), SHA256: a.agent, Level: build.Own().Level, Release: build.Current}
	if len(a.pki.CAs) > 0 {
		st.PKI = new(a.certificates())
	}
	if a.spec == nil {
		return st
	}
	a.reportSteps(&st)
	if d := a.disk(); d != nil {
		store := a.spec.Stores[0]
		st.Stores = []agentapi.StoreStatus{{Path: store.Path, ID: d.id, Device: "/dev/sdb", SizeBytes: 10 << 30, Backend: d.backend}}
		st.Side = &agentapi.StoreStatus{Path: a.spec.SideDisk.Path, Device: "/dev/sdc", SizeBytes: 25 << 30}
	}
	return st
}

func (a agent) PutSpec(_ context.Context, spec *agentapi.Spec, _ agentapi.Secrets, dryRun bool) (res agentapi.SpecResult, err error) {
	spec = spec.WithDefaults()
	if err := spec.Validate(); err != nil {
		return res, err
	}
	a.w.change(func() {
		res = agentapi.SpecResult{DryRun: dryRun, Changes: agentapi.Diff(a.spec, spec), Converging: !dryRun}
		lost := !spec.IsClient() && spec.Stores[0].Disk.Made && a.disk() == nil
		switch {
		case a.script != nil:
			err = &problem.Cause{What: "the agent is busy"}
		case dryRun:
			res.Operations = a.stepOperations(spec)
			if lost {
				res.Operations = append(res.Operations, agentapi.Operation{Part: agentapi.PartDisks, Text: "format the blank disk", Lost: true})
			}
		case lost && !spec.ReplaceLost:
			err = &problem.Cause{What: "the store is lost", Why: "its disk is blank"}
		default:
			a.accept(spec)
			a.w.acted()
		}
	})
	return res, err
}

func (m *machine) accept(spec *agentapi.Spec) {
	if m.spec != nil {
		spec.DefaultLocality = cmp.Or(spec.DefaultLocality, m.spec.DefaultLocality)
	}
	m.spec = spec
	m.forgetSteps()
}

func (a agent) Pending(context.Context) (p agentapi.Pending, _ error) {
	a.w.change(func() {
		if a.spec != nil {
			p.Operations = a.stepOperations(a.spec)
		}
	})
	return p, nil
}

func (a agent) Apply(_ context.Context, c agentapi.Apply) (agentapi.Applying, error) {
	a.w.mu.Lock()
	defer a.w.mu.Unlock()
	next, heard := a.lease.Next(time.Since(a.leaseHeard), c)
	a.lease = next
	if heard {
		a.leaseHeard = time.Now()
	}
	next.SilentMS = time.Since(a.leaseHeard).Milliseconds()
	return next, nil
}

func (agent) Devices(context.Context) (any, error) { return nil, errors.ErrUnsupported }

func (a agent) Stop(context.Context) error {
	a.act(a.stopEngine)
	return nil
}

func (a agent) Start(context.Context) error { return a.startAfter(func() {}) }

func (a agent) Restart(context.Context) error { return a.startAfter(a.stopEngine) }

func (a agent) ConvertLog(context.Context) error {
	return a.startAfter(func() {
		a.stopEngine()
		a.disk().backend = a.spec.RaftLogStore.Backend
	})
}

func (a agent) startAfter(prepare func()) error {
	a.act(func() {
		prepare()
		a.stopped = false
	})
	time.Sleep(startTime)
	return nil
}

func (m *machine) stopEngine() {
	if m.engine != nil {
		m.w.disrupted(m.node, edits.EngineStopped)
	}
	m.engine = nil
	m.stopped = true
}
