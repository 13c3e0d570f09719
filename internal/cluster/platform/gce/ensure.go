// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/googleapis/gax-go/v2"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// rounds is the number of times that the same plan may be executed in a row. A plan that keeps recurring means that
// changes which the API acknowledged did not take effect.
const rounds = 5

// busyTimeout is how long converge keeps retrying while other operations are in progress on its resources.
const busyTimeout = 10 * time.Minute

// ensure makes all changes that stop no running machine. It returns the resulting resources and the remaining tasks.
func (p *Platform) ensure(ctx context.Context, c platform.Cluster) (have observed, left []task, err error) {
	run := func() {
		err = p.plan(ctx, c, func(todo plan) plan {
			left = todo.serial
			return plan{parallel: todo.parallel}
		}, &have)
	}
	if run(); errors.Is(err, errDestroys) {
		if err := p.finishDestroy(ctx); err != nil {
			return have, nil, err
		}
		run()
	}
	if err == nil {
		err = unseen(have.hidden(p.cfg.want(c, "")))
	}
	return have, left, err
}

// plan repeatedly executes the part of the plan that choose selects, until that part is empty. It stores the last
// observation in have.
func (p *Platform) plan(ctx context.Context, c platform.Cluster, choose func(plan) plan, have *observed) error {
	network, err := p.network(ctx, c)
	if err != nil {
		return advised("the network is not known", err)
	}
	want := p.cfg.want(c, network)
	var before *observed // state before the first change, for a rollback
	*have, err = p.converge(ctx, c.ID, func(have observed) (plan, error) {
		all, err := planFor(want, have)
		todo := choose(all)
		if before == nil && err == nil && !todo.empty() {
			if err := cmp.Or(p.permitted(ctx, all.actions()), p.proxyWorks(ctx, c, have.of(c.ID), all.actions())); err != nil {
				return plan{}, err
			}
			before = new(have.of(c.ID))
		}
		if err == nil && slices.ContainsFunc(todo.actions(), action.needsSuccessor) {
			if err := p.checkFeasible(ctx, c, plan{serial: todo.parallel}, have); err != nil {
				return plan{}, err
			}
			if err := p.permitted(ctx, todo.actions()); err != nil {
				return plan{}, err
			}
			todo.confirmRecreatable()
		}
		return todo, err
	})
	if err == nil || before == nil || ctx.Err() != nil || errors.Is(err, ErrTemporary) {
		return err
	}
	if left := p.rollBack(ctx, want, *before); left != nil {
		return errors.Join(err, left)
	}
	return err
}

// onMachines connects to the machines of c's nodes and sets them up.
func (p *Platform) onMachines(ctx context.Context, c platform.Cluster, have observed, progress func(string)) (map[string]platform.Machine, error) {
	if len(c.Nodes) == 0 {
		return map[string]platform.Machine{}, nil
	}
	have.instances = slices.DeleteFunc(slices.Clone(have.instances), func(i instance) bool { return !named(c, i.node()) })
	keys, err := p.hostKeys(ctx, have.instances, true)
	if err != nil {
		return nil, err
	}
	way, err := p.reach(have.instances, keys)
	if err != nil {
		return nil, err
	}
	machines, err := way.Ensure(ctx, p.onGCE(c), progress)
	if err != nil {
		return nil, p.withSerial(ctx, err, way, have.instances)
	}
	return machines, nil
}

// converge observes, plans and acts until there is nothing left to do.
func (p *Platform) converge(ctx context.Context, id string, decide func(observed) (plan, error)) (observed, error) {
	give := time.Now().Add(busyTimeout)
	before, same := "", 0
	doubted := false // a planning error was already retried
	for pause := p.client.initialBackoff; ; pause = min(pause*2, 15*time.Second) {
		have, err := p.client.observe(ctx, p.cfg)
		if err != nil {
			return have, advised("the project cannot be inspected", err)
		}
		todo, err := decide(have)
		if err != nil && !doubted {
			// An observation takes several calls and is not atomic: a machine that is deleted between them may be
			// missing while its disks still appear attached. Report a planning error only if two consecutive
			// observations produce one.
			doubted = true
			if err := gax.Sleep(ctx, pause); err != nil {
				return have.of(id), err
			}
			continue
		}
		if err != nil || todo.empty() {
			return have.of(id), err
		}
		doubted = false
		failures := p.execute(ctx, todo)
		var lasting, passing problems
		for _, err := range failures {
			if stale(err) {
				passing.add(err)
			} else {
				lasting.add(err)
			}
		}
		lines := strings.Join(todo.lines(), "\n")
		if same++; lines != before {
			before, same, pause = lines, 1, p.client.initialBackoff
		}
		switch {
		case ctx.Err() != nil:
			return have.of(id), errors.Join(context.Cause(ctx), lasting.join(notAll))
		case len(lasting) > 0:
			return have.of(id), lasting.join(notAll)
		case same >= rounds && len(passing) == 0:
			return have.of(id), &problem.Cause{What: notAll, Err: fmt.Errorf("it was done %d times and is still pending: %s", same, strings.Join(todo.lines(), "; ")), Next: "Check what else modifies it, and apply again."}
		case same >= rounds && (time.Now().After(give) || !errors.Is(errors.Join(passing...), ErrNotReady)):
			return have.of(id), passing.join(notAll)
		case len(passing) > 0:
			if err := gax.Sleep(ctx, pause); err != nil {
				return have.of(id), err
			}
		}
	}
}

const notAll = "not all operations succeeded"

// execute runs the parallel tasks of a plan concurrently. A failing node does not hold up the others.
func (p *Platform) execute(ctx context.Context, todo plan) problems {
	var mu sync.Mutex // guards failures
	var failures problems
	var wg sync.WaitGroup
	for _, t := range todo.parallel {
		wg.Go(func() {
			errs := p.perform(ctx, t)
			mu.Lock()
			defer mu.Unlock()
			failures = append(failures, errs...)
		})
	}
	wg.Wait()
	return failures
}

// perform runs the stages of a task in order, and stops after the first that fails.
func (p *Platform) perform(ctx context.Context, t task) problems {
	for _, stage := range t.stages {
		errs := make([]error, len(stage))
		var wg sync.WaitGroup
		for i, a := range stage {
			wg.Go(func() {
				if p.progress.step("%s", a.line(t.node)); ctx.Err() == nil {
					errs[i] = p.client.act(ctx, p.cfg, a)
				} else {
					errs[i] = context.Cause(ctx)
				}
				if errs[i] != nil && t.node != "" {
					errs[i] = nodeError{t.node, p.cfg.withZoneAdvice(advised(string(a.do)+" "+a.name, errs[i]))}
				} else {
					errs[i] = advised(string(a.do)+" "+a.name, errs[i])
				}
			})
		}
		wg.Wait()
		errs = slices.DeleteFunc(errs, func(err error) bool { return err == nil })
		if len(errs) > 0 {
			return errs
		}
	}
	return nil
}

// network returns the path of the machines' network: the configured one, or that of a node's subnetwork.
func (p *Platform) network(ctx context.Context, c platform.Cluster) (string, error) {
	if n := p.cfg.network(); n != "" {
		return n, nil
	}
	for _, n := range c.Nodes {
		if s := p.cfg.subnetwork(p.cfg.Nodes[n.Name]); s != "" {
			sub, err := p.client.getSubnetwork(ctx, s)
			return path(sub.GetNetwork(), p.cfg.Project), err
		}
	}
	return "", errNoNodes
}

// destroy deletes all resources of the cluster. It labels the disks as being destroyed before the first deletion.
func (p *Platform) destroy(ctx context.Context, id string) error {
	if p.cfg.DeletionProtection {
		return &problem.Cause{What: "the cluster is not destroyed", Err: errProtected, Next: "Set deletion_protection to false and apply, then destroy."}
	}
	begun := false
	_, err := p.converge(ctx, id, func(have observed) (plan, error) {
		have = have.of(id)
		if !begun {
			if err := have.checkComplete("not all resources can be removed"); err != nil {
				return plan{}, err
			}
			if err := p.permitted(ctx, everyRemoval(have, destroyed)); err != nil {
				return plan{}, err
			}
			if m := marks(have); !m.empty() {
				return m, nil
			}
			begun = true
		}
		return removal(have, destroyed), nil
	})
	return err
}

// remove deletes one node's machine, and then its address and disks. Shared resources, such as firewall rules, remain.
func (p *Platform) remove(ctx context.Context, id, node string) error {
	begun := false
	_, err := p.converge(ctx, id, func(have observed) (plan, error) {
		have = have.of(id).node(node)
		if !begun {
			if err := have.checkComplete("not all resources can be removed"); err != nil {
				return plan{}, err
			}
			if err := p.permitted(ctx, everyRemoval(have, removed)); err != nil {
				return plan{}, err
			}
			begun = true
		}
		return removal(have, removed), nil
	})
	return err
}

var errProtected = errors.New("it is protected from deletion")
