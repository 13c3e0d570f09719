// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/machines"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model/modeltest"
	"github.com/holdfastdb/terraform-provider-holdfast/test/gcefake/emulator"
)

// TestZones runs scenarios for clusters with a cluster-wide list of zones. Each file has its own project. The commands
// are:
//
//	apply nodes=a,b [quiet=NODES] [known=NODES] zones=ZONES [at=(NODE,ZONE)] [address=NODE]
//	remove NODE
//	out ZONE | back ZONE       start or end a zone outage
//	full ZONE | room ZONE      exhaust or restore a zone's capacity
//
// quiet lists the non-voters, and known lists the nodes that were created before. apply prints each node's planned
// zone, or "?" if it is unknown, followed by the zones of its resources if they differ. If the plan is refused, apply
// prints the error.
func TestZones(t *testing.T) {
	datadriven.Walk(t, "testdata/zones", func(t *testing.T, file string) {
		c := newCloud(t, emulator.Config{})
		datadriven.RunTest(t, file, func(t *testing.T, d *datadriven.TestData) string {
			switch word := d.CmdArgs[0].Key; d.Cmd {
			case "apply":
				return c.applyZones(d)
			case "remove":
				if err := c.open().Remove(t.Context(), modeltest.ClusterID, "", word, nil); err != nil {
					return modeltest.Refusal(err)
				}
			case "out", "back":
				c.SetOut(word, d.Cmd == "out")
			case "full", "room":
				c.SetExhausted(word, d.Cmd == "full")
			default:
				d.Fatalf(t, "%s is not known", d.Cmd)
			}
			return ""
		})
	})
}

func (c *cloud) applyZones(d *datadriven.TestData) string {
	c.t.Helper()
	given := map[string][]string{}
	for _, arg := range d.CmdArgs {
		given[arg.Key] = arg.Vals
	}
	cl := modeltest.Cluster(given["nodes"]...)
	for i, n := range cl.Nodes {
		cl.Nodes[i].Voter, cl.Nodes[i].Known = !slices.Contains(given["quiet"], n.Name), slices.Contains(given["known"], n.Name)
	}
	cfg := modeltest.Config()
	cfg.OSLogin, cfg.KMSKey = true, emulator.Key
	cfg.Zones, cfg.Nodes = given["zones"], map[string]machines.Node{}
	for _, n := range cl.Nodes {
		cfg.Nodes[n.Name] = machines.Node{}
	}
	if at := given["at"]; len(at) > 0 {
		cfg.Nodes[at[0]] = machines.Node{Zone: at[1]}
	}
	for _, name := range given["address"] {
		cfg.Nodes[name] = machines.Node{Address: "10.150.0.9"}
	}
	if err := cfg.WithDefaults().Validate(); err != nil {
		return modeltest.Refusal(err)
	}
	if len(c.project().Disks) == 0 { // only the first apply sets the ownership
		cl.Ownership = &platform.Ownership{OwnerID: "word", Revision: 1}
	}
	p := c.open(func(c *model.Config) { c.Machines = cfg.Machines })
	planned, err := p.Places(c.t.Context(), cl)
	if err != nil {
		return modeltest.Refusal(err)
	}
	if _, err := p.Pending(c.t.Context(), cl); err != nil && !errors.Is(err, model.ErrZoneUnresponsive) {
		return "plan " + modeltest.Refusal(err)
	}
	_, err = p.Ensure(c.t.Context(), cl, nil)
	have := c.project()
	var b strings.Builder
	for _, n := range cl.Nodes {
		is := map[string]bool{}
		for _, d := range have.Node(n.Name).Disks {
			is[d.Zone] = true
		}
		for _, i := range have.Node(n.Name).Instances {
			is[i.Zone] = true
		}
		zone := planned[n.Name]
		if zone == "" {
			zone = "?"
		}
		fmt.Fprintf(&b, "%s %s", n.Name, zone)
		if there := strings.Join(sortedKeys(is), " "); there != zone {
			fmt.Fprintf(&b, ", and is in %q", there)
		}
		fmt.Fprintln(&b)
	}
	if err != nil {
		b.WriteString(modeltest.Refusal(err))
	} else if left, err := p.Pending(c.t.Context(), cl); err != nil || len(left) > 0 {
		fmt.Fprintf(&b, "still to do: %v; %v\n", left.Lines(), err)
	}
	return b.String()
}
