// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package catalog

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command/printable"
)

func printConsulNodes(env *command.Env, all []api.Node, detailed bool) error {
	if len(all) == 0 {
		fmt.Fprintln(env.Stderr, "Note: no node matches.")
		return nil
	}
	heading := []string{"Node", "ID", "Address", "DC"}
	if detailed {
		heading = append(heading, "TaggedAddresses", "Meta")
	}
	w := command.NewTable(env.Stdout, heading...)
	for _, n := range all {
		if detailed {
			w.Row(n.Node, n.ID, n.Address, n.Datacenter, pairsOf(n.TaggedAddresses), pairsOf(n.Meta))
			continue
		}
		short, _, _ := strings.Cut(n.ID, "-")
		w.Row(n.Node, short, n.Address, n.Datacenter)
	}
	return w.Flush()
}

func printConsulTags(out io.Writer, tags map[string][]string) {
	const gap = 6
	width := 0
	for name := range tags {
		width = max(width, len(name))
	}
	for _, name := range slices.Sorted(maps.Keys(tags)) {
		list := strings.Join(slices.Sorted(slices.Values(tags[name])), ",")
		line := fmt.Sprintf("%-*s%s", width+gap, printable.Line(name), printable.Line(list))
		fmt.Fprintln(out, strings.TrimRight(line, " "))
	}
}
