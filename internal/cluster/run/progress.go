// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package run

import (
	"slices"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
)

// reportedOps tracks which agent operations have been reported, by node. It is safe for concurrent use.
type reportedOps struct {
	mu    sync.Mutex
	nodes map[string]reportedNode
}

type reportedNode struct {
	since time.Time // start of the agent's convergence
	n     int       // number of its operations reported so far
	last  string
}

// next returns the operations that have not been reported yet. An operation that the agent keeps retrying is returned
// only once.
func (t *reportedOps) next(node string, c *agentapi.Converging) []string {
	all := slices.Clone(c.Done)
	if c.Doing != (agentapi.Operation{}) {
		all = append(all, c.Doing)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.nodes == nil {
		t.nodes = map[string]reportedNode{}
	}
	was := t.nodes[node]
	if !was.since.Equal(c.Since) {
		was.since, was.n = c.Since, 0
	}
	var lines []string
	for ; was.n < len(all); was.n++ {
		if line := all[was.n].String(); line != was.last {
			lines, was.last = append(lines, line), line
		}
	}
	t.nodes[node] = was
	return lines
}

// reportProgress reports an agent's new operations as progress steps.
func (w *Apply) reportProgress(node string, c *agentapi.Converging) {
	for _, line := range w.reported.next(node, c) {
		w.Step("node %s: %s", node, line)
	}
}
