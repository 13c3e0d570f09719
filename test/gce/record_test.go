// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build root && programs

package gce

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"cloud.google.com/go/compute/apiv1/computepb"

	"github.com/holdfastdb/terraform-provider-holdfast/test/gcefake/containers"
	"github.com/holdfastdb/terraform-provider-holdfast/test/planned"
)

// journalMax is how long a machine may take to return its journal. One that takes longer is left out of the comparison.
const journalMax = 5 * time.Second

// record implements terraform.Dir.Record from the emulator's calls and the journals of the agents.
func (c *cloud) record() func() map[string]planned.Events {
	began, calls := time.Now(), len(c.server.Calls())
	return func() map[string]planned.Events {
		during := c.server.Calls()[calls:]
		all := c.engineEvents(began)
		for _, call := range during {
			node, ours := strings.CutPrefix(call.Name, c.name+"-")
			e, isNode := all[node]
			if !ours || !isNode || call.Operation == "" {
				continue
			}
			e.MachineStopped = e.MachineStopped || call.Method == "compute.instances.stop"
			e.MachineDeleted = e.MachineDeleted || call.Method == "compute.instances.delete"
			all[node] = e
		}
		return all
	}
}

// engineEvents returns what the agent of each node has requested from systemd since a time.
func (c *cloud) engineEvents(since time.Time) map[string]planned.Events {
	ctx, cancel := context.WithTimeout(c.t.Context(), journalMax)
	defer cancel()
	_, sameClock := c.machines.(*containers.Containers)
	all := map[string]planned.Events{}
	var mu sync.Mutex
	var wg sync.WaitGroup
	for node, zone := range c.zones {
		wg.Go(func() {
			e := planned.Events{EngineUnknown: true}
			if sameClock {
				e = c.journal(ctx, node, zone, since)
			}
			mu.Lock()
			defer mu.Unlock()
			all[node] = e
		})
	}
	wg.Wait()
	return all
}

func (c *cloud) journal(ctx context.Context, node, zone string, since time.Time) (e planned.Events) {
	i, err := c.instances.Get(ctx, &computepb.GetInstanceRequest{Project: c.project, Zone: zone, Instance: c.name + "-" + node})
	if err != nil || i.GetStatus() != "RUNNING" {
		return planned.Events{EngineUnknown: true}
	}
	shell := c.shell(i)
	defer shell.Drop()
	out, err := shell.Run(ctx, fmt.Sprintf("sudo journalctl --sync && sudo journalctl --output=cat --unit=holdfast-agent --since=@%d.%06d", since.Unix(), since.Nanosecond()/1000))
	if err != nil {
		return planned.Events{EngineUnknown: true}
	}
	for line := range strings.Lines(out) {
		if _, request, ok := strings.Cut(line, "sending a request to systemd"); ok {
			if strings.Contains(request, "stop") || strings.Contains(request, "restart") {
				e.EngineStops++
			}
			if strings.Contains(request, "start") {
				e.EngineStarts++
			}
		}
	}
	return e
}
