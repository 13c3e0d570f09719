// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package ssh

import (
	"context"
	_ "embed" // the script
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/sshhost"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/plural"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// goneForGood is the advice on how to finish a destroy if a machine no longer responds.
const goneForGood = "If a machine is permanently lost, remove the cluster from the state with terraform state rm; " +
	"with holdfast cluster, remove the node from the file and destroy again."

//go:embed script/forget.sh
var forgetScript string

// Destroy implements platform.Platform. It returns an error that names any unreachable machine, but still cleans up the
// others.
func (p *Platform) Destroy(ctx context.Context, id string, progress func(string)) error {
	defer p.progress.To(progress)()
	return p.dismantle(ctx, id)
}

// dismantle removes a cluster from its machines in three phases: it marks all records as being destroyed, cleans up
// each machine, and removes the records once every machine is clean. Until then, the records on the clean machines
// prevent an apply from repairing the cluster with empty disks.
func (p *Platform) dismantle(ctx context.Context, id string) error {
	all := p.identifyAll(ctx, p.names(), (*node).wait)
	failed := all.failures()
	var mu sync.Mutex // guards failed and unerased
	var ours, unerased []string
	for _, name := range all.names() {
		switch has := all[name].claim(); {
		case has == nil:
		case all[name].disk != nil:
			p.nodeProgress(p.nodes[name])("skipped: it was reinstalled. Its disks keep their data")
			unerased = append(unerased, "node "+name+": its machine was reinstalled, and has no agent to erase its disks")
		case has.Cluster.ID == id:
			ours = append(ours, name)
		default:
			p.nodeProgress(p.nodes[name])("skipped: it belongs to cluster %s (%s)", has.Cluster.Name, has.Cluster.ID)
		}
	}
	// phase runs f on the named nodes and returns those on which it succeeded.
	phase := func(names []string, f func(*node, inspection, say) error) (well []string) {
		_ = p.each(ctx, names, func(n *node) error {
			err := f(n, all[n.name].inspection, p.nodeProgress(n))
			mu.Lock()
			defer mu.Unlock()
			if failed.add(n.name, err); err == nil {
				well = append(well, n.name)
			}
			return nil // the error is in failed
		})
		return well
	}
	marked := phase(ours, func(n *node, f inspection, _ say) error { return n.mark(ctx, f) })
	emptied := phase(marked, func(n *node, f inspection, say say) error {
		left, err := n.empty(ctx, id, f, say)
		mu.Lock()
		defer mu.Unlock()
		for _, what := range left {
			unerased = append(unerased, "node "+n.name+": "+what)
		}
		return err
	})
	slices.Sort(unerased)
	if len(failed) > 0 {
		if len(emptied) > 0 {
			p.progress.Step("cleaned up %s; the records are kept until all machines are cleaned up", plural.Count(len(emptied), "machine"))
		}
		next := "Fix that and destroy again; an apply cannot repair the cluster. " + goneForGood
		if len(unerased) > 0 { // the next destroy finds no trace of them
			next += " Erase these yourself: " + strings.Join(unerased, "; ") + "."
		}
		return &problem.Cause{What: "the cluster is not completely destroyed", Err: failed.join(len(all)), Next: next}
	}
	phase(emptied, func(n *node, _ inspection, say say) error {
		say("removed")
		return n.forget(ctx)
	})
	if len(failed) > 0 || len(unerased) == 0 {
		return failed.join(len(all))
	}
	return &problem.Error{What: "The cluster is destroyed, but some of its data remains", Why: strings.Join(unerased, "; "),
		Next: "Erase that data yourself, or delete its disks.", Err: platform.ErrNotErased}
}

// Remove implements platform.Platform. It does not mark the record as being destroyed, because that mark applies to the
// whole cluster. The next removal resumes an interrupted one.
func (p *Platform) Remove(ctx context.Context, id, pool, name string, progress func(string)) error {
	defer p.progress.To(progress)()
	if p.nodes[name] == nil {
		return nil
	}
	a := p.identifyAll(ctx, []string{name}, (*node).wait)[name]
	n, say := p.nodes[name], p.nodeProgress(p.nodes[name])
	has := a.claim()
	switch {
	case a.err != nil:
		return fmt.Errorf("node %s: %w", name, a.err)
	case has == nil, has.Cluster.ID != id, has.Node != name: // another node may have its address by now
		return nil
	case a.disk != nil:
		return platform.ErrReinstalled
	}
	if err := platform.CheckPool(name, a.pool, pool); err != nil {
		return err
	}
	unerased, err := n.empty(ctx, id, a.inspection, say)
	if err == nil {
		err = n.forget(ctx)
	}
	if err != nil {
		return fmt.Errorf("node %s: %w", name, err)
	}
	say("removed")
	if len(unerased) > 0 {
		return fmt.Errorf("%w: %s", platform.ErrNotErased, strings.Join(unerased, "; "))
	}
	return nil
}

// mark records that a destroy has started. A lost record is recreated for this purpose.
func (n *node) mark(ctx context.Context, f inspection) error {
	if f.record == nil {
		return n.claim(ctx, &record{Format: recordFormat, Version: recordVersion, Cluster: f.spec.Cluster, Node: f.spec.Node, Pool: f.pool, Destroying: true})
	}
	if f.record.Destroying {
		return nil
	}
	next := *f.record
	next.Destroying = true
	return n.write(ctx, &next, false)
}

// empty removes all of the cluster's software and data from the machine, but keeps the record. It returns descriptions of the data
// that the machine could not erase.
func (n *node) empty(ctx context.Context, id string, f inspection, say say) (unerased []string, err error) {
	switch {
	case f.binary:
		say("stopping the engine and the agent, and removing the cluster's files")
		if unerased, err = n.removeAgent(ctx, id, removeTimeout, say); err != nil {
			return unerased, err
		}
	case f.unit, f.spec != nil, f.pki: // the disks have not been cleaned up either
		left := stateDir
		if f.unit {
			left = unitPath
		}
		return nil, &problem.Cause{What: n.cfg.Address + " cannot be cleaned up", Err: fmt.Errorf("%w: %s exists, but %s does not", errNoBinary, left, binaryPath),
			Next: "Restore the binary, and destroy again."}
	}
	return unerased, n.uninstall(ctx)
}

// removeAgent runs holdfast agent remove. A large disk can take longer than any fixed timeout, so a command that times out after
// it has made progress is started again, and resumes.
func (n *node) removeAgent(ctx context.Context, id string, timeout time.Duration, say say) (unerased []string, err error) {
	for {
		progressed, complete := false, false
		_, err = n.host.Run(ctx, sshhost.Command{
			What: "holdfast agent remove", Args: []string{binaryPath, "agent", "remove", "-cluster-id", id, "-auto-approve"},
			Root: true, Idempotent: true, Timeout: timeout,
			Line: func(line string) {
				say("%s", line)
				progressed = progressed || strings.HasPrefix(line, agentapi.RemovalProgress)
				complete = complete || line == agentapi.RemovalComplete
				if what, ok := strings.CutPrefix(line, agentapi.RemovalNotErased); ok && !slices.Contains(unerased, what) {
					unerased = append(unerased, what)
				}
			},
		})
		switch {
		case err == nil && !complete:
			return append(unerased, "its disks and keys, because its binary is too old to overwrite them"), nil
		case !progressed || !errors.Is(err, sshhost.ErrTimeout):
			return unerased, err
		case ctx.Err() != nil:
			return unerased, fmt.Errorf("its disks are not erased yet, and the next attempt resumes the erasure: %w", err)
		}
	}
}

// forget removes the record.
func (n *node) forget(ctx context.Context) error {
	_, err := n.host.Run(ctx, sshhost.Command{What: "removing " + recordPath, Script: sshhost.WithFsync(forgetScript), Root: true, Idempotent: true, Timeout: inspectTimeout,
		Env: map[string]string{"DIR": stateDir, "MOUNTS": mountsDir}})
	return err
}
