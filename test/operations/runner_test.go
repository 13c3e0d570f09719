// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package operations

import (
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

const (
	// statusInterval is the least time between two calls of consul status.
	statusInterval = 5 * time.Second
	// remedyAfter is how long an operator waits in a documented difference. It leaves time to notice a misleading status.
	remedyAfter = statusLag + 3*statusInterval
)

// A runner takes one program through a sequence, and records what applications see.
type runner struct {
	*site
	app      application
	logf     func(format string, args ...any)
	policies int // how many ACL policies it has tried to create

	// These describe the current step.
	step     Step
	began    time.Time
	remedies []Remedy // those that it has not applied yet; none for Consul
	outcome  Outcome
}

// run stops at the first step from which the program does not recover.
func (r *runner) run(ctx context.Context, s Sequence) (run Run) {
	ctx, cancel := context.WithCancel(ctx)
	defer r.app.watching.Wait()
	defer cancel()
	r.app.watchers = map[string]*watcher{}
	for i, step := range s.withForm() {
		r.step = step
		r.began = time.Now()
		r.outcome = Outcome{}
		r.app.lostLock = false
		r.app.secondHolder = ""
		if r.holdfast {
			r.remedies = r.layout.Remedies(step)
		}
		err := r.perform(ctx, step)
		if err == nil && r.subject && (step.Verb == Form || step.Verb == Upgrade) {
			err = r.awaitHealthy(ctx)
		}
		if err != nil {
			r.outcome.Stuck = err.Error()
			r.outcome.Remedied = false
		}
		r.outcome.LostLock = r.app.lostLock
		r.outcome.SecondHolder = r.app.secondHolder
		run = append(run, r.outcome)
		r.logf("%s %-11s step %d (%s) took %.0f s%s", time.Now().Format(time.TimeOnly), r.name, i, step, time.Since(r.began).Seconds(), remarks(r.outcome))
		if err != nil {
			r.logStatus(ctx)
			break
		}
	}
	return run
}

func remarks(o Outcome) (text string) {
	if o.LostLock {
		text += ", lost the lock"
	}
	if o.Remedied {
		text += ", needed a remedy: " + o.Stuck
	} else if o.Stuck != "" {
		text += ", was stuck: " + o.Stuck
	}
	return text
}

// status runs consul status -check on a node. No host agent runs there, and one on the test's machine must not be asked.
func (r *runner) status(ctx context.Context, a *agent) (string, error) {
	return r.command(ctx, a, managementToken, "status", "-check", "-agent-socket", filepath.Join(r.dir, "no-agent"))
}

// awaitHealthy requires the status to succeed on each node that the step has started. A command that always fails would
// otherwise pass for an honest one.
func (r *runner) awaitHealthy(ctx context.Context) error {
	for _, n := range r.layout.Nodes() {
		if r.step.Verb == Upgrade && n.Old {
			continue
		}
		err := r.retry(ctx, func() error {
			_, err := r.status(ctx, r.agents[n.Name])
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// logStatus logs what a server and a client node of Holdfast tell an operator.
func (r *runner) logStatus(ctx context.Context) {
	if !r.holdfast {
		return
	}
	for _, a := range []*agent{r.operator(), r.agents[lockHolder]} {
		if a != nil {
			status, _ := r.status(ctx, a) // the output has the reason of a failure
			r.logf("status at %s:\n%s", a.Name, status)
		}
	}
}

// await waits until applications are served while the servers away are down. In a documented difference, it applies the
// remedy if they are not.
func (r *runner) await(ctx context.Context, away ...string) error {
	if len(r.remedies) == 0 {
		return r.poll(ctx, away, patience)
	}
	err := r.poll(ctx, away, remedyAfter)
	if err == nil {
		return nil
	}
	remedy := r.remedies[0]
	r.remedies = r.remedies[1:]
	r.needsRemedy(err)
	if err := r.remedy(ctx, remedy, r.layout.Node(r.step.Node)); err != nil {
		return err
	}
	return r.poll(ctx, away, patience)
}

// needsRemedy records why an operator has to act. If the step then fails, run corrects the outcome.
func (r *runner) needsRemedy(why error) {
	r.outcome.Stuck = why.Error()
	r.outcome.Remedied = true
}

// poll repeats a round of checks until all of them succeed in one attempt.
func (r *runner) poll(ctx context.Context, away []string, limit time.Duration) error {
	var servers, clients []*agent
	for _, name := range slices.Sorted(maps.Keys(r.agents)) {
		switch a := r.agents[name]; {
		case !a.Server:
			clients = append(clients, a)
		case !slices.Contains(away, name):
			servers = append(servers, a)
		}
	}
	sampled := time.Now()
	err := wait.Retry(pollInterval, limit, func() error {
		for _, a := range slices.Concat(servers, clients) {
			if err := a.Exited(); err != nil {
				return permanent(a, err)
			}
		}
		if failed := r.app.check(ctx, servers, clients); failed != nil {
			if r.subject && time.Since(sampled) > statusInterval {
				r.sampleStatus(ctx, failed, servers[0])
				sampled = time.Now()
			}
			return failed.error
		}
		r.outcome.Samples = append(r.outcome.Samples, Sample{At: time.Since(r.began)})
		if len(away) > 0 {
			return r.checkNoticed(ctx, away)
		}
		return r.checkAutopilot(ctx, servers)
	})
	if err == nil {
		r.app.nextRound()
	}
	return err
}

// permanent ends a wait, because nothing restarts a node that has exited.
func permanent(a *agent, exit error) error { return wait.Permanent(fmt.Errorf("%s: %w", a.Name, exit)) }

// sampleStatus records whether the node at which an application has failed, or a server, calls the cluster healthy.
func (r *runner) sampleStatus(ctx context.Context, failed *failure, server *agent) {
	asked := []*agent{failed.at}
	if !failed.at.Server {
		asked = append(asked, server)
	}
	sample := Sample{At: time.Since(r.began)}
	for _, a := range asked {
		if _, err := r.status(ctx, a); err == nil {
			sample.Misleading = fmt.Sprintf("%v (status at %s)", failed.error, a.Name)
			break
		}
	}
	r.outcome.Samples = append(r.outcome.Samples, sample)
}
