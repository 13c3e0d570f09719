// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/internal/nodedir"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/layout"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/units"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/agenttokens"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/defaults"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// PutSpec implements agentapi.Backend. If the convergence takes longer than convergenceWait, it continues in the background
// and the result has Converging set.
func (a *Agent) PutSpec(ctx context.Context, spec *agentapi.Spec, secrets agentapi.Secrets, dryRun bool) (agentapi.SpecResult, error) {
	spec = withDefaults(spec)
	if err := spec.Validate(); err != nil {
		return agentapi.SpecResult{}, err
	}
	if err := checkRecipients(spec); err != nil {
		return agentapi.SpecResult{}, err
	}
	if err := checkSteps(spec, secrets); err != nil {
		return agentapi.SpecResult{}, err
	}
	give, err := a.takeTurn(ctx)
	if err != nil {
		return agentapi.SpecResult{}, err
	}
	res, err := a.acceptLocked(ctx, spec, secrets, dryRun)
	give()
	if err != nil || dryRun {
		return res, err
	}
	c := a.converge(true)
	select {
	case <-c.ended:
		res.Problems, res.Operations = c.problems, c.status().Done
	case <-time.After(convergenceWait):
		res.Converging = true
	case <-ctx.Done():
		return res, ctx.Err()
	}
	return res, nil
}

// withDefaults is Spec.WithDefaults, with those of package defaults.
func withDefaults(given *agentapi.Spec) *agentapi.Spec {
	spec := given.WithDefaults()
	if given.WALFailover.Mode == "" {
		spec.WALFailover.Mode = defaults.FailoverMode(len(spec.Stores), spec.SideDisk != nil)
	}
	if b := given.Backup; b != nil && b.RetainCount == 0 && b.RetainAge == "" {
		spec.Backup.RetainAge = defaults.RetainAge
	}
	return spec
}

// acceptLocked checks spec and, unless dryRun is set, makes it the current spec. The caller must have called takeTurn.
func (a *Agent) acceptLocked(ctx context.Context, spec *agentapi.Spec, secrets agentapi.Secrets, dryRun bool) (agentapi.SpecResult, error) {
	a.mu.Lock()
	current, stores, oldKey := a.mu.spec, a.mu.stores, a.mu.gossipKey
	oldToken := a.mu.dnsToken
	a.mu.Unlock()
	if err := compatible(current, spec, stores); err != nil {
		return agentapi.SpecResult{}, err
	}
	if err := a.checkSupported(spec); err != nil {
		return agentapi.SpecResult{}, err
	}
	if err := a.foreign(); err != nil {
		return agentapi.SpecResult{}, err
	}
	token, err := dnsToken.resolve(current, oldToken, spec, secrets, dryRun)
	if err != nil {
		return agentapi.SpecResult{}, err
	}
	key, err := gossipKey.resolve(current, oldKey, spec, secrets, dryRun)
	if err != nil {
		return agentapi.SpecResult{}, err
	}
	relocated := false
	if current != nil {
		spec.DefaultLocality = cmp.Or(spec.DefaultLocality, current.DefaultLocality)
		relocated = spec.DefaultLocality != current.DefaultLocality
	}
	if spec.ReplaceStore != "" && !dryRun {
		if err := a.replaceDamaged(spec, stores); err != nil {
			return agentapi.SpecResult{}, err
		}
		spec.ReplaceStore = "" // the replacement is done
	}
	// A foreign directory or disk is a reason to reject the spec. An unresponsive disk is not, because that is a
	// problem of the node.
	recreate := dryRun || spec.ReplaceLost
	ops, problems, err := a.operations(ctx, spec, stores, recreate)
	if err != nil {
		return agentapi.SpecResult{}, err
	}
	lost, err := a.lostDirectories(spec, stores, recreate)
	if err != nil {
		return agentapi.SpecResult{}, err
	}
	ops = append(lost, ops...)
	res := agentapi.SpecResult{DryRun: dryRun, Changes: agentapi.Diff(current, spec)}
	if dryRun {
		res.Operations, res.Problems = a.planSteps(spec, secrets)
		res.Operations, res.Problems = append(res.Operations, ops...), slices.Concat(res.Problems, problems, a.damaged(spec, stores), a.checkBackupDirectory(spec))
		res.Operations = slices.Concat(res.Operations, a.pendingEngine(ctx), a.pendingSoak())
		return res, nil
	}
	if len(res.Changes) > 0 || relocated || key != oldKey || token != oldToken {
		rec := nodedir.SpecRecord{Spec: spec, GossipKey: key, DNSToken: token}
		if err := nodedir.Spec.Save(a.opts.Dir, rec); err != nil {
			return agentapi.SpecResult{}, fmt.Errorf("save the spec: %w", err)
		}
		a.log.Info("new spec", "changes", attributes(res.Changes))
	}
	a.speed.Retry()
	a.mu.Lock()
	defer a.mu.Unlock()
	a.mu.spec, a.mu.gossipKey = spec, key
	a.mu.dnsToken = token
	a.mu.steps = provisioning{secrets: secrets, asked: true, status: a.mu.steps.status}
	if len(res.Changes) > 0 {
		a.mu.problems = nil // they belong to the previous spec
		a.mu.changed = true
		a.mu.reload = a.mu.reload || reloads(current, res.Changes)
	}
	return res, nil
}

// checkSupported rejects a spec that the agent's mode does not support.
func (a *Agent) checkSupported(spec *agentapi.Spec) error {
	if len(spec.ObserverKeys) > 0 && !a.opts.Systemd {
		return &problem.Cause{What: "the node spec is refused", Why: "observer_keys: this agent does not run in systemd mode, and does not manage accounts",
			Next: "Omit observer_keys, or install the agent with `holdfast agent install`.", Field: "observer_keys"}
	}
	for _, w := range desiredDirectories(spec, storesRecord{}, false) {
		if w.Mount != "" && !a.opts.Systemd {
			return &problem.Cause{What: "the node spec is refused", Why: w.Field + ".disk: this agent does not run in systemd mode, and does not mount disks",
				Next: "Omit disk, or install the agent with `holdfast agent install`.", Field: w.Field + ".disk"}
		}
		if !a.opts.Systemd {
			continue // stores may be inside the node directory
		}
		for _, named := range [][2]string{{w.Field + ".path", w.Path}, {w.Field + ".disk.mount", w.Mount}} {
			field, path := named[0], named[1]
			for _, dir := range []string{a.opts.Dir, filepath.Dir(units.DefaultConfig)} {
				if path != "" && (within(path, dir) || within(dir, path)) {
					return &problem.Cause{What: "the node spec is refused", Why: fmt.Sprintf("%s = %q: the agent keeps its own files in %s", field, path, dir),
						Next: "Specify another directory, such as /srv/holdfast/data1/store.", Field: field}
				}
			}
		}
	}
	return nil
}

// within reports whether path is dir or lies below it. Both are clean and absolute.
func within(path, dir string) bool {
	return path == dir || strings.HasPrefix(path, strings.TrimSuffix(dir, "/")+"/")
}

// reloads reports whether any of the changes can be applied by reloading the engine.
func reloads(current *agentapi.Spec, changes []agentapi.Change) bool {
	return current != nil && slices.ContainsFunc(changes, func(c agentapi.Change) bool {
		return !c.Restart && !strings.HasPrefix(c.Attribute, "clients.") && c.Attribute != "observer_keys"
	})
}

func attributes(changes []agentapi.Change) string {
	var names []string
	for _, c := range changes {
		names = append(names, c.Attribute)
	}
	return strings.Join(names, ", ")
}

// compatible rejects a spec that would change the node's identity or separate a store from its log.
func compatible(current, spec *agentapi.Spec, stores storesRecord) error {
	const what = "the node spec is refused"
	if current != nil {
		for _, f := range []struct{ field, is, want string }{
			{"cluster.id", current.Cluster.ID, spec.Cluster.ID},
			{"cluster.name", current.Cluster.Name, spec.Cluster.Name},
			{"node", current.Node, spec.Node},
		} {
			if f.is != f.want {
				return &problem.Cause{What: what, Why: fmt.Sprintf("%s = %q: this node has %q", f.field, f.want, f.is),
					Next: "Send it to the correct node. The cluster and name of a node cannot be changed.", Field: f.field}
			}
		}
	}
	if current != nil && current.IsClient() != spec.IsClient() {
		kind := map[bool]string{true: "client", false: "server"}
		return &problem.Cause{What: what, Why: fmt.Sprintf("node %s is a %s, and cannot become a %s", spec.Node, kind[current.IsClient()], kind[spec.IsClient()]),
			Next: "Remove the node from its cluster, and add it again.", Field: "node"}
	}
	for i, rec := range stores.Stores {
		if i < len(spec.Stores) && spec.Stores[i].Path == rec.Path {
			if current != nil && i < len(current.Stores) && current.Stores[i].Disk != nil && spec.Stores[i].Disk == nil {
				field := fmt.Sprintf("stores.%d.disk", i)
				return &problem.Cause{What: what, Why: fmt.Sprintf("%s is missing: the store %s is on a disk that the agent mounts at %s", field, rec.ID, current.Stores[i].Disk.Mount),
					Next: "Keep the disk: without its mount the engine would not start again.", Field: field}
			}
			continue
		}
		got := ""
		if i < len(spec.Stores) {
			got = spec.Stores[i].Path
		}
		field := fmt.Sprintf("stores.%d.path", i)
		return &problem.Cause{What: what, Why: fmt.Sprintf("%s = %q: the store with ID %s is at %s", field, got, rec.ID, rec.Path),
			Next: "Keep the existing stores in their order, and append new ones; moving and removing stores is not supported.", Field: field}
	}
	return nil
}

// sideField is the attribute of a node's side disk.
const sideField = "side_disk"

// desiredDirectories lists the directories of a spec. recreate allows lost stores to be recreated.
func desiredDirectories(spec *agentapi.Spec, stores storesRecord, recreate bool) []layout.Want {
	var ws []layout.Want
	mount := func(d *agentapi.Disk) string {
		if d == nil {
			return ""
		}
		return d.Mount
	}
	for i, st := range spec.Stores {
		w := layout.Want{Field: fmt.Sprintf("stores.%d", i), Path: st.Path, Device: st.Device, Mount: mount(st.Disk), Store: identity(spec, stores, i)}
		w.Recreate, w.Otherwise = mayReplace(spec, i, recreate)
		ws = append(ws, w)
	}
	if spec.SideDisk != nil {
		ws = append(ws, layout.Want{Field: sideField, Path: spec.SideDisk.Path, Device: spec.SideDisk.Device, Mount: mount(spec.SideDisk.Disk)})
	}
	return ws
}

// foreign returns an error if engine.json exists but the agent did not write it. In systemd mode, a manually managed
// engine would use the same path.
func (a *Agent) foreign() error {
	if !a.opts.Systemd {
		return nil
	}
	a.mu.Lock()
	known := len(a.mu.configs.Configs) > 0 && (len(a.mu.stores.Stores) > 0 || a.mu.configs.Configs[0].Spec.IsClient())
	a.mu.Unlock()
	return nodedir.EngineFiles{Dir: filepath.Dir(units.DefaultConfig)}.CheckForeign(known)
}

// install writes the agent's records and the engine's configuration. It makes the store IDs and the side directories
// that logs may be armed on durable first, because an engine can start as soon as the configuration exists.
func (a *Agent) install(spec *agentapi.Spec, stores storesRecord) error {
	at, err := a.place()
	if err != nil {
		return err
	}
	if err := a.foreign(); err != nil { // check before writing the records that would prove ownership
		return err
	}
	if err := storesFile.Save(a.opts.Dir, stores); err != nil {
		return err
	}
	file := a.engineConfig(withPrevious(spec, stores.Sides), stores)
	c, err := file.Config()
	if err != nil {
		return err
	}
	if err := a.installLogs(file.LogConfigFile, spec); err != nil {
		return err
	}
	a.mu.Lock()
	configs := a.mu.configs.retaining(a.mu.ran.hash)
	file.ConvertLog = a.mu.convert
	a.mu.Unlock()
	if a.opts.Systemd { // record the configuration before an engine can run with it
		configs = configs.with(c.Hash(), spec)
		if err := configsFile.Save(a.opts.Dir, configs); err != nil {
			return err
		}
	}
	if err := at.WriteJSON(agenttokens.File, a.declaredTokens(spec)); err != nil {
		return err
	}
	if err := at.WriteJSON(nodedir.EngineFile, file); err != nil {
		return err
	}
	a.mu.Lock()
	a.mu.stores, a.mu.written, a.mu.hash, a.mu.configs = stores, spec, c.Hash(), configs
	a.mu.Unlock()
	return nil
}

// clientDir returns the directory where a client node's engine stores registered services and known nodes.
func (a *Agent) clientDir() string {
	if a.opts.Systemd {
		return units.ClientDir
	}
	return filepath.Join(a.opts.Dir, nodedir.ClientDir)
}

// problemOf converts an error to a status problem.
func problemOf(what string, err error, next string) agentapi.Problem {
	if e, ok := errors.AsType[*problem.Cause](err); ok {
		return agentapi.Problem{What: e.What, Why: e.Why, Next: e.Next, At: time.Now()}
	}
	return agentapi.Problem{What: what, Why: err.Error(), Next: next, At: time.Now()}
}

// passing marks a problem as transient: the agent retries within seconds.
func passing(p agentapi.Problem) agentapi.Problem {
	p.Passing = true
	return p
}

// keepStartTimes carries over the start time of the problems that also occur in old.
func keepStartTimes(old, problems []agentapi.Problem) []agentapi.Problem {
	for i, p := range problems {
		for _, o := range old {
			if o.What == p.What && o.Why == p.Why {
				problems[i].At = o.At
			}
		}
	}
	return problems
}

func (a *Agent) currentSpec() *agentapi.Spec {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.mu.spec
}
