// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agent

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/internal/nodedir"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/engineconfig"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/agenttokens"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/freeform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

// reloadBound is how long a convergence waits for an engine to report a reloaded configuration.
const reloadBound = 3 * time.Second

// drift lists the differences between a running engine's configuration and the spec, grouped by what removes them: a
// restart, a reload, or the user.
type drift struct {
	restart, reload []agentapi.Change
	overridden      []override
}

// valueChanges compares the values of an engine with the wanted ones.
func valueChanges(actual, want map[string]string, spec *agentapi.Spec) []agentapi.Change {
	return slices.DeleteFunc(agentapi.Compare(actual, want, spec.Node), func(c agentapi.Change) bool {
		switch {
		case c.Attribute == "locality": // the platform's default locality never causes a restart
			return spec.Locality == "" && c.From == ""
		case c.Attribute == "wal_failover.mode": // a client node has no log
			return spec.IsClient()
		case c.Attribute == "side_disk.path": // an added or removed side disk already appears as a change of wal_failover.mode
			return c.From == "" || c.To == ""
		case strings.HasPrefix(c.Attribute, "log_sinks."): // sinks are not compared if they come from different logs.yaml files
			return actual["log.config_file"] != want["log.config_file"]
		}
		return false
	})
}

// classify sorts the differences of an engine by remedy. own is the agent's configuration file. Neither a restart nor a
// reload changes a value that comes from elsewhere, for as long as the additions to the engine's start supply it.
func classify(changes []agentapi.Change, running *api.RunningConfig, own string, added additions) drift {
	var d drift
	for _, c := range changes {
		source, ok := running.Sources[c.Attribute]
		if !ok && len(running.Files) > 0 {
			source = running.Files[0]
		}
		readsOwn := slices.Contains(running.Files, own)
		// foreign is true if the value does not come from the agent's file. A file that precedes the agent's counts as
		// the source only for attributes that the agent's file does not set.
		foreign := !readsOwn || (source != own && (ok || c.To == options.Default(c.Attribute)))
		if !foreign {
			source = own
		} else if o, lasts := added.override(c, source, readsOwn); lasts {
			d.overridden = append(d.overridden, o)
			continue
		}
		if c.Restart || foreign { // a reload would use the old command line
			c.Restart, c.Source = true, describeSource(source)
			d.restart = append(d.restart, c)
		} else {
			d.reload = append(d.reload, c)
		}
	}
	return d
}

// describeSource converts an element of api.RunningConfig.Sources to a phrase.
func describeSource(source string) string {
	if name, isVariable := strings.CutPrefix(source, api.VariableSource); isVariable {
		return "the variable " + name
	}
	return cmp.Or(source, "the command line")
}

// drift compares the configuration that an engine reports with a spec. It is empty for an engine that reports none.
func (a *Agent) drift(running *api.RunningConfig, spec *agentapi.Spec) drift {
	if running == nil {
		return drift{}
	}
	want, err := a.engineValues(spec)
	if err != nil {
		return drift{} // the convergence reports this error
	}
	var variables []string
	for _, s := range settings.All {
		if _, local := running.Values[s.Name]; local && s.Variable != "" { // the engine reports it only while its variable applies
			want[s.Name] = s.Default(spec.WALFailover.Mode != options.Disabled)
			variables = append(variables, s.Variable)
		}
	}
	changes := valueChanges(running.Values, want, spec)
	if len(changes) == 0 {
		return drift{}
	}
	return classify(changes, running, filepath.Join(a.engineDir(), nodedir.EngineFile), a.additions(variables))
}

// currentDrift queries the engine. The result is empty if it does not respond.
func (a *Agent) currentDrift(ctx context.Context, spec *agentapi.Spec) drift {
	p := a.sup.State().Process
	if p == nil {
		return drift{}
	}
	stores, _, err := a.queryEngine(ctx, a.runs(p), spec)
	if err != nil || !ours(spec, stores) {
		return drift{}
	}
	return a.drift(stores.Config, spec)
}

// awaitReload waits until the engine has reloaded, so that the next status does not show the old values as drift.
func (a *Agent) awaitReload(ctx context.Context, spec *agentapi.Spec) {
	ctx, cancel := context.WithTimeout(ctx, reloadBound)
	defer cancel()
	for len(a.currentDrift(ctx, spec).reload) > 0 {
		if !retry.Sleep(ctx, 20*time.Millisecond) {
			return
		}
	}
}

// pendingEngine returns what the next PUT repairs without a restart: values that the engine can reload, and edits to
// engine.json that it has not read yet. The caller holds the turn.
func (a *Agent) pendingEngine(ctx context.Context) []agentapi.Operation {
	a.mu.Lock()
	spec := a.mu.spec
	installed := spec != nil && spec == a.mu.written && !a.mu.reload && a.mu.next == nil
	a.mu.Unlock()
	if !installed || a.sup == nil || a.sup.State().Process == nil {
		return nil
	}
	var ops []agentapi.Operation
	add := func(text string, changes []agentapi.Change) {
		var lines []string
		for _, c := range changes {
			c.From = freeform.Mask(c.Attribute, c.From)
			c.To = freeform.Mask(c.Attribute, c.To)
			lines = append(lines, fmt.Sprintf("%s: %s → %s", c.Attribute, cmp.Or(c.From, "(nothing)"), cmp.Or(c.To, "(nothing)")))
		}
		if lines != nil {
			ops = append(ops, agentapi.Operation{Part: agentapi.PartEngine, Text: text + " (" + strings.Join(lines, "; ") + ")"})
		}
	}
	d := a.currentDrift(ctx, spec)
	add("reload the configuration", d.reload)
	if !a.hasDeclaredTokens(spec) {
		ops = append(ops, agentapi.Operation{Part: agentapi.PartEngine, Text: "restore " + filepath.Join(a.engineDir(), agenttokens.File)})
	}

	path := filepath.Join(a.engineDir(), nodedir.EngineFile)
	file, _, err := engineconfig.Read([]string{path}, nil)
	if err != nil { // the error may quote a secret
		return append(ops, agentapi.Operation{Part: agentapi.PartEngine, Text: "restore " + path + ", which is missing or invalid"})
	}
	want, err := a.engineValues(spec)
	if err != nil {
		return ops
	}
	delete(want, agenttokens.VersionAttribute) // it is in a file of its own
	add("restore "+path, slices.DeleteFunc(valueChanges(file.Values(), want, spec), func(c agentapi.Change) bool {
		running := slices.ContainsFunc(d.restart, func(r agentapi.Change) bool { return r.Attribute == c.Attribute && r.From == c.From })
		return strings.HasPrefix(c.Attribute, "log_sinks.") || running || slices.Contains(d.reload, c)
	}))
	return ops
}
