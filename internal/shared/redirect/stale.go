// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package redirect

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// NodeFile is the file in a client node's directory in which it records the phase of the move, and who serves its machine.
const NodeFile = "consul-move.json"

// A nodeState is the part of NodeFile that says which cluster serves.
type nodeState struct {
	Move  migrateproto.Move
	Owner migrateproto.Cluster
}

// CheckUndo returns an error if Undo would send clients to an agent whose data is stale, or take them from a node that serves
// them. dir is the node's directory, which also answers that question while the node is down.
func (p Plan) CheckUndo(dir string) error {
	all, err := listSockets()
	if err != nil {
		return err
	}
	agentRuns := p.agentListens(all)
	if !agentRuns && !p.nodeListens(all) {
		return nil
	}
	node, err := readNodeState(dir)
	if err != nil {
		return notRemoved(fmt.Sprintf("the node's %s does not say which cluster serves: %v", NodeFile, err), "Stop Consul's agent and the node first.")
	}
	return node.checkUndo(agentRuns)
}

// checkUndo decides while the agent or the node runs.
func (n nodeState) checkUndo(agentRuns bool) error {
	switch phase := n.Move.Phase; {
	case phase == migrateproto.Finalized && agentRuns:
		return notRemoved("the move is finalized, but Consul's agent still runs, and its data is stale", "Stop Consul's agent first.")
	case phase == migrateproto.Finalized:
		return nil
	case phase == migrateproto.Switching:
		return notRemoved("a switch is in progress, and Consul may be fenced", "Complete it with holdfast migrate -switch, or end it with holdfast migrate -switch -reverse.")
	case !phase.ServedByConsul() || n.Owner != migrateproto.Consul:
		return notRemoved("Holdfast serves this machine, so the data of Consul's agent is stale",
			"Return to Consul with holdfast migrate -switch -reverse, or finalize the move and stop the agent.")
	}
	return nil
}

func notRemoved(why, next string) error {
	return &problem.Cause{What: "the redirect was not removed", Why: why, Next: next}
}

func readNodeState(dir string) (node nodeState, _ error) {
	text, err := readNodeFile(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nodeState{Owner: migrateproto.Consul}, nil // the node has never left the first phase
	}
	if err != nil {
		return node, err
	}
	err = json.Unmarshal(text, &node)
	return node, err
}

// maxNodeFile is far above the size of a NodeFile.
const maxNodeFile = 1 << 20

// readNodeFile is careful, because root reads a file that the node's user can replace.
func readNodeFile(dir string) ([]byte, error) {
	f, err := os.OpenFile(filepath.Join(dir, NodeFile), os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }() // it was only read
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%s is not a regular file", f.Name())
	}
	return io.ReadAll(io.LimitReader(f, maxNodeFile))
}
