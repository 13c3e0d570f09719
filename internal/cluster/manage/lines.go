// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package manage

import (
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
)

// together returns one line for an operation that several nodes have in common: "nodes a, c: start engine".
func together(ops plan.Operations) []string {
	var order []string
	nodes := map[string][]string{}
	for _, o := range ops {
		what := o.Description()
		if nodes[what] == nil {
			order = append(order, what)
		}
		nodes[what] = append(nodes[what], o.Node)
	}
	var all []string
	for _, what := range order {
		switch names := nodes[what]; {
		case names[0] == "":
			all = append(all, what)
		case len(names) == 1:
			all = append(all, "node "+names[0]+": "+what)
		default:
			all = append(all, "nodes "+strings.Join(names, ", ")+": "+what)
		}
	}
	return all
}
