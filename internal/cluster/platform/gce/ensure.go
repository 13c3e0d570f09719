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
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/compute"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/machines"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// rounds is the number of times that the same plan may be executed in a row. A plan that keeps recurring means that
// changes which the API acknowledged did not take effect.
const rounds = 5

// busyTimeout is how long converge keeps retrying while other operations are in progress on its resources.
const busyTimeout = 10 * time.Minute

// ensure runs the parallel tasks. It returns the resulting resources and the tasks that are left.
func (p *Platform) ensure(ctx context.Context, c platform.Cluster) (have model.Observed, left model.Plan, err error) {
	run := func() {
		err = p.plan(ctx, c, func(todo model.Plan) model.Plan {
			left = todo
			return model.Plan{Parallel: todo.RulesFirst()}
		}, &have)
	}
	if run(); errors.Is(err, model.ErrPartlyDestroyed) {
		if err := p.finishDestroy(ctx); err != nil {
			return have, left, err
		}
		run()
	}
	if err == nil {
		hidden := have.Hidden(p.cfg.Want(c, ""))
		err = model.HiddenError(slices.DeleteFunc(hidden, func(n model.WantedNode) bool { return c.Skips(n.Name) }))
	}
	return have, left, err
}

// plan repeatedly executes the part of the plan that choose selects, until that part is empty. It stores the last
// observation in have.
func (p *Platform) plan(ctx context.Context, c platform.Cluster, choose func(model.Plan) model.Plan, have *model.Observed) error {
	network, err := p.network(ctx, c)
	if err != nil {
		return compute.WithAdvice("the network is not known", err)
	}
	want := p.cfg.Want(c, network)
	var before *model.Observed // state before the first change, for a rollback
	*have, err = p.converge(ctx, c.ID, func(have model.Observed) (model.Plan, error) {
		all, err := model.PlanFor(want, have)
		if len(all.Narrow)+len(want.Lagging(have)) > 0 {
			p.wide.Store(true)
		}
		skipped := func(t model.Task) bool { return c.Skips(t.Node) }
		all.Parallel = slices.DeleteFunc(all.Parallel, skipped)
		all.Logins = slices.DeleteFunc(all.Logins, skipped)
		all.Serial = slices.DeleteFunc(all.Serial, skipped)
		all.Late = slices.DeleteFunc(all.Late, skipped)
		todo := choose(all)
		if before == nil && err == nil && !todo.Empty() {
			if err := p.mayBegin(ctx, c, have.Of(c.ID), all.Actions()); err != nil {
				return model.Plan{}, err
			}
			p.claimImages(ctx)
			before = new(have.Of(c.ID))
		}
		if err == nil && slices.ContainsFunc(todo.Actions(), model.Action.NeedsSuccessor) {
			if err := p.checkFeasible(ctx, c, model.Plan{Serial: todo.Parallel}, have); err != nil {
				return model.Plan{}, err
			}
			if err := p.permitted(ctx, todo.Actions()); err != nil {
				return model.Plan{}, err
			}
			todo.ConfirmRecreatable()
		}
		return todo, err
	})
	if err == nil || before == nil || ctx.Err() != nil || errors.Is(err, model.ErrTemporary) {
		return err
	}
	if errors.Is(err, model.ErrKey) {
		want = want.WithBootKeysOf(*before)
	}
	if left := p.rollBack(ctx, want, *before); left != nil {
		return errors.Join(err, left)
	}
	return err
}

// mayBegin returns an error if the credentials or the way into the machines would keep the actions from being completed.
func (p *Platform) mayBegin(ctx context.Context, c platform.Cluster, have model.Observed, actions []model.Action) error {
	if err := p.permitted(ctx, actions); err != nil {
		return err
	}
	if err := p.jumpWorks(ctx, actions, true); err != nil {
		return err
	}
	return p.proxyWorks(ctx, c, have, actions)
}

// onMachines connects to the machines of c's nodes and sets them up.
func (p *Platform) onMachines(ctx context.Context, c platform.Cluster, have model.Observed, progress func(string)) (map[string]platform.Machine, error) {
	if len(c.Nodes) == 0 {
		return map[string]platform.Machine{}, nil
	}
	have.Instances = slices.DeleteFunc(slices.Clone(have.Instances), func(i model.Instance) bool {
		return !named(c, i.Node()) || c.Skips(i.Node())
	})
	keys, err := p.hostKeys(ctx, have.Instances, true)
	if err != nil {
		return nil, err
	}
	way, err := p.reach(have.Instances, keys)
	if err != nil {
		return nil, err
	}
	machines, err := way.Ensure(ctx, p.onGCE(c), progress)
	if err != nil {
		return nil, p.withSerial(ctx, err, way, have.Instances)
	}
	if err := p.pinHostKeys(ctx, have.Instances); err != nil {
		return nil, err
	}
	return machines, nil
}

// converge observes, plans and acts until there is nothing left to do.
func (p *Platform) converge(ctx context.Context, id string, decide func(model.Observed) (model.Plan, error)) (model.Observed, error) {
	give := time.Now().Add(busyTimeout)
	before, same := "", 0
	doubted := false // a planning error was already retried
	for pause := p.client.InitialBackoff; ; pause = min(pause*2, 15*time.Second) {
		have, err := p.client.Observe(ctx, p.cfg)
		if err != nil {
			return have, compute.WithAdvice("the project cannot be inspected", err)
		}
		todo, err := decide(have)
		if err != nil && !doubted {
			// An observation takes several calls and is not atomic: a machine that is deleted between them may be
			// missing while its disks still appear attached. Report a planning error only if two consecutive
			// observations produce one.
			doubted = true
			if err := gax.Sleep(ctx, pause); err != nil {
				return have.Of(id), err
			}
			continue
		}
		if err != nil || todo.Empty() {
			return have.Of(id), err
		}
		doubted = false
		failures := p.execute(ctx, todo)
		var lasting, passing model.Problems
		for _, err := range failures {
			if model.IsStale(err) {
				passing.Add(err)
			} else {
				lasting.Add(err)
			}
		}
		lines := strings.Join(todo.Lines(), "\n")
		if same++; lines != before {
			before, same, pause = lines, 1, p.client.InitialBackoff
		}
		switch {
		case ctx.Err() != nil:
			return have.Of(id), errors.Join(context.Cause(ctx), lasting.Join(notAll))
		case len(lasting) > 0:
			return have.Of(id), lasting.Join(notAll)
		case same >= rounds && len(passing) == 0:
			return have.Of(id), &problem.Cause{What: notAll, Err: fmt.Errorf("it was done %d times and is still pending: %s", same, strings.Join(todo.Lines(), "; ")), Next: "Check what else modifies it, and apply again."}
		case same >= rounds && (time.Now().After(give) || !errors.Is(errors.Join(passing...), model.ErrNotReady)):
			return have.Of(id), passing.Join(notAll)
		case len(passing) > 0:
			if err := gax.Sleep(ctx, pause); err != nil {
				return have.Of(id), err
			}
		}
	}
}

const notAll = "not all operations succeeded"

// execute runs the parallel tasks of a plan concurrently. A failing node does not hold up the others.
func (p *Platform) execute(ctx context.Context, todo model.Plan) model.Problems {
	var mu sync.Mutex // guards failures
	var failures model.Problems
	var wg sync.WaitGroup
	for _, t := range todo.Parallel {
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
func (p *Platform) perform(ctx context.Context, t model.Task) model.Problems {
	for _, stage := range t.Stages {
		errs := make([]error, len(stage))
		var wg sync.WaitGroup
		for i, a := range stage {
			if a.Do == model.StartInstance || a.Do == model.ResumeInstance {
				p.started.Store(t.Node, true)
			}
			wg.Go(func() {
				if p.progress.Step("%s", a.Line(t.Node)); ctx.Err() == nil {
					errs[i] = p.act(ctx, a)
				} else {
					errs[i] = context.Cause(ctx)
				}
				starts := a.Do == model.StartInstance || a.Do == model.ResumeInstance || a.Do == model.CreateInstance
				if starts && (errors.Is(errs[i], model.ErrExhausted) || errors.Is(errs[i], model.ErrQuota)) {
					errs[i] = platform.Unavailable(errs[i])
				}
				if errs[i] != nil && t.Node != "" {
					errs[i] = platform.NodeError{Node: t.Node, Err: p.cfg.WithZoneAdvice(compute.WithAdvice(string(a.Do)+" "+a.Name, errs[i]))}
				} else {
					errs[i] = compute.WithAdvice(string(a.Do)+" "+a.Name, errs[i])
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

// act performs one action. Most are a call of the API.
func (p *Platform) act(ctx context.Context, a model.Action) error {
	switch a.Do {
	case model.ChangeLogin:
		return p.changeLogin(ctx, a)
	case model.RebootInstance:
		return p.reboot(ctx, a)
	}
	p.noteImageUse(a)
	return p.client.Act(ctx, p.cfg, a)
}

// network returns the path of the machines' network: the configured one, or that of a node's subnetwork.
func (p *Platform) network(ctx context.Context, c platform.Cluster) (string, error) {
	if n := p.cfg.NetworkPath(); n != "" {
		return n, nil
	}
	for _, n := range c.Nodes {
		if s := p.cfg.SubnetworkPath(p.cfg.Nodes[n.Name]); s != "" {
			sub, err := p.client.GetSubnetwork(ctx, s)
			return model.PathOf(sub.GetNetwork(), p.cfg.Project), err
		}
	}
	return "", model.ErrNoNodes
}

// destroy deletes all resources of the cluster. It labels the disks as being destroyed before the first deletion.
func (p *Platform) destroy(ctx context.Context, id string) error {
	if p.cfg.DeletionProtection {
		return &problem.Cause{What: "the cluster is not destroyed", Err: errProtected, Next: "Set deletion_protection to false and apply, then destroy."}
	}
	begun := false
	_, err := p.converge(ctx, id, func(have model.Observed) (model.Plan, error) {
		have = have.Of(id)
		if !begun {
			if err := have.CheckComplete("not all resources can be removed"); err != nil {
				return model.Plan{}, err
			}
			if err := p.permitted(ctx, model.EveryRemoval(have, model.Destroyed)); err != nil {
				return model.Plan{}, err
			}
			if m := model.MarkDestroying(have); !m.Empty() {
				return m, nil
			}
			begun = true
		}
		return model.Removal(have, model.Destroyed), nil
	})
	return err
}

// remove deletes one node's machine, and then its address and disks. Shared resources, such as firewall rules, remain.
func (p *Platform) remove(ctx context.Context, id, pool, node string) error {
	begun := false
	_, err := p.converge(ctx, id, func(have model.Observed) (model.Plan, error) {
		have = have.Of(id).Node(node)
		if err := platform.CheckPool(node, have.Owners()[node].Pool, pool); err != nil {
			return model.Plan{}, err
		}
		if !begun {
			if err := have.CheckComplete("not all resources can be removed"); err != nil {
				return model.Plan{}, err
			}
			if err := p.permitted(ctx, model.EveryRemoval(have, model.Removed)); err != nil {
				return model.Plan{}, err
			}
			begun = true
		}
		return model.Removal(have, model.Removed), nil
	})
	return err
}

var errProtected = errors.New("it is protected from deletion")

// placed returns a platform in which every node of c has a zone, and the nodes whose zone is uncertain.
func (p *Platform) placed(ctx context.Context, c platform.Cluster) (at *Platform, unsure []string, err error) {
	if !p.cfg.LeavesOpen(c) {
		return p, nil, nil
	}
	have, err := p.client.Observe(ctx, p.cfg)
	if err != nil {
		return nil, nil, compute.WithAdvice("the project cannot be inspected", err)
	}
	zones, unsure := p.cfg.Locate(c, have.Of(c.ID))
	at = &Platform{site: p.site, cfg: p.cfg, hasMachines: p.hasMachines, progress: p.progress}
	at.cfg.Nodes = map[string]machines.Node{}
	for name, n := range p.cfg.Nodes {
		n.Zone = cmp.Or(n.Zone, zones[name])
		at.cfg.Nodes[name] = n
	}
	return at, unsure, at.cfg.Validate() // disk names can collide once nodes share a zone
}

// Places implements platform.Placer.
func (p *Platform) Places(ctx context.Context, c platform.Cluster) (map[string]string, error) {
	if err := p.checkCluster(c); err != nil {
		return nil, err
	}
	at, unsure, err := p.placed(ctx, c)
	if err != nil {
		return nil, err
	}
	zones := map[string]string{}
	for _, n := range c.Nodes {
		if !slices.Contains(unsure, n.Name) {
			zones[n.Name] = at.cfg.Nodes[n.Name].Zone
		}
	}
	return zones, nil
}
