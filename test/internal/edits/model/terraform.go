// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/terraform-plugin-go/tfprotov6"
	"github.com/hashicorp/terraform-plugin-go/tftypes"

	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/edits"
)

// terraform is the state, and the last plan.
type terraform struct {
	instances map[string]*instance // by address
	config    edits.Config
}

// order returns the addresses in the order of an apply: first those that the configuration no longer has.
func (tf *terraform) order() []string {
	configured := tf.config.Addresses()
	removed := slices.DeleteFunc(slices.Sorted(maps.Keys(tf.instances)), func(address string) bool { return slices.Contains(configured, address) })
	return append(removed, configured...)
}

func (tf *terraform) instance(address string) *instance {
	if tf.instances[address] == nil {
		tf.instances[address] = newInstance(address)
	}
	return tf.instances[address]
}

// evaluate returns the configuration of a resource, in which references have the values of cluster.
func (w *World) evaluate(c edits.Config, address string, cluster object) tftypes.Value {
	kind := w.terraform.instance(address).kind
	if address == edits.ClusterAddress {
		return valueOf(kind, w.clusterArguments(c))
	}
	arguments := c.DependentArguments(address, parts(cluster.value)["location"], parts(cluster.value)["id"])
	if arguments == nil {
		return tftypes.NewValue(kind, nil)
	}
	return valueOf(kind, arguments)
}

// clusterArguments returns the body of the cluster. Machines that another provider has yet to create are unknown.
func (w *World) clusterArguments(c edits.Config) map[string]any {
	w.mu.Lock()
	defer w.mu.Unlock()
	own := map[string]any{"name": clusterName}
	for node, n := range c.Nodes {
		switch m := w.machines[node]; {
		case c.Shape != edits.Foreign:
		case m != nil && m.origin == n.Machine:
			own["nodes."+node+".instance_id"] = "i-" + m.id
		default:
			own["nodes."+node+".instance_id"] = tftypes.UnknownValue
			own["nodes."+node+".address"] = tftypes.UnknownValue
		}
	}
	return c.Arguments(func(any) any { return tftypes.UnknownValue }, own)
}

// Plan implements edits.World.
func (w *World) Plan(c edits.Config) edits.Plan {
	if c.Shape != edits.GCE && len(c.PoolNodes) > 0 {
		w.change(func() { w.create(c.Pool()) })
		time.Sleep(bootTime)
	}
	if c.Shape == edits.SSH {
		w.change(func() { w.provide(c) })
		time.Sleep(bootTime)
	}
	p := w.startProvider(c.Build)
	defer p.exit()
	tf := &w.terraform
	tf.config = c
	plan := p.planAll(func(address string) (tftypes.Value, error) {
		return w.evaluate(c, address, tf.instance(edits.ClusterAddress).planned), p.refresh(tf.instance(address))
	})
	w.checkShown(plan)
	return plan
}

// planAll plans every resource. prepare refreshes one, and returns its configuration.
func (p *process) planAll(prepare func(address string) (tftypes.Value, error)) (all edits.Plan) {
	tf := &p.w.terraform
	for _, address := range tf.order() {
		i := tf.instance(address)
		var warnings []*tfprotov6.Diagnostic
		config, err := prepare(address)
		if err == nil {
			i.planned, warnings, err = p.plan(i, config)
		}
		if err != nil {
			return edits.Plan{Refusal: err.Error(), Texts: p.texts}
		}
		if changes := i.changes(i.planned); changes != "" {
			all.Changes += changes + "\n"
			all.Changed = append(all.Changed, address)
			all.Lines = append(all.Lines, linesOf(i.planned, warnings)...)
		}
	}
	all.Texts = p.texts
	return all
}

// Planned returns an element of a map in the last plan of a resource.
func (w *World) Planned(address, attribute, key string) tftypes.Value {
	return parts(parts(w.terraform.instance(address).planned.value)[attribute])[key]
}

// LoseState implements edits.World.
func (w *World) LoseState() { clear(w.terraform.instances) }

// Import implements edits.World.
func (w *World) Import(c edits.Config) edits.Plan {
	tf := &w.terraform
	location := *as[string](parts(tf.instance(edits.ClusterAddress).state.value)["location"])
	w.LoseState()
	p := w.startProvider(c.Build)
	defer p.exit()
	return p.planAll(func(address string) (tftypes.Value, error) {
		i := tf.instance(address)
		if err := p.importState(i, c.ImportID(address, location)); err != nil {
			return tftypes.Value{}, err
		}
		generated := parts(i.without(i.state.value, func(a *tfprotov6.SchemaAttribute) bool { return !a.Optional && !a.Required }))
		for _, name := range edits.WriteOnly {
			if !generated[name+"_version"].IsNull() {
				generated[name] = valueOf(generated[name].Type(), c.Values[name])
			}
		}
		return tftypes.NewValue(i.kind, generated), nil
	})
}

func linesOf(planned object, warnings []*tfprotov6.Diagnostic) (lines []string) {
	operations := parts(planned.value)["planned_operations"]
	for _, o := range inOrder(parts(operations)) {
		var line string
		_ = o.As(&line) // an unknown element announces nothing
		lines = append(lines, line)
	}
	if !operations.IsKnown() {
		for _, d := range warnings {
			lines = append(lines, strings.Split(d.Detail, "\n")...)
		}
	}
	return lines
}

// Drift implements edits.World.
func (w *World) Drift() string {
	var all []string
	for address, i := range w.terraform.instances {
		all = append(all, differences(address, i.state.value, i.refreshed.value, nothing)...)
		if !bytes.Equal(i.state.private, i.refreshed.private) {
			all = append(all, fmt.Sprintf("private state of %s:\n%s\n%s", address, readable(i.state.private), readable(i.refreshed.private)))
		}
	}
	return strings.Join(all, "\n")
}

// readable decodes the values of a private state.
func readable(private []byte) (values map[string][]byte) {
	_ = json.Unmarshal(private, &values) // only for a message
	return values
}

// Apply implements edits.World.
func (w *World) Apply(stop edits.Interruption) (o edits.Outcome) {
	c := w.terraform.config
	c.Unknown = nil
	p := w.startProvider(c.Build)
	ctx, cancel := context.WithCancel(w.t.Context())
	defer cancel()
	w.must(os.WriteFile(w.logFile(), nil, 0o600))
	w.change(func() {
		w.outcome = edits.Outcome{}
		w.countdown = stop.After
		w.interrupt = func() {
			w.log("INTERRUPTED: %+v", stop)
			if stop.Kill {
				p.exit()
			}
			cancel()
		}
		if c.Shape == edits.Foreign {
			w.provide(c)
		}
	})
	failure := p.applyAll(ctx, c)
	p.exit()
	w.change(func() { w.countdown = 0 })
	time.Sleep(restTime)
	w.change(func() { o = w.outcome })
	if failure != nil {
		o.Error = failure.Error()
	}
	log, err := os.ReadFile(w.logFile())
	w.must(err)
	o.Texts = p.texts
	o.Log = []string{string(log)}
	return o
}

// applyAll applies the last plan, until a resource fails or the apply is interrupted.
func (p *process) applyAll(ctx context.Context, c edits.Config) (err error) {
	tf := &p.w.terraform
	for _, address := range tf.order() {
		i := tf.instance(address)
		i.state = i.refreshed
		if err == nil && ctx.Err() == nil {
			err = p.apply(ctx, i, p.w.evaluate(c, address, tf.instance(edits.ClusterAddress).state))
		}
	}
	return err
}
