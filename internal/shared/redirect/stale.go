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

// CheckUndo returns an error if Undo would send clients to an agent whose data is stale. dir is the node's directory, which also
// answers that question while the node is down.
func (p Plan) CheckUndo(dir string) error {
	running, err := p.agentListens()
	if err != nil || !running {
		return err
	}
	text, err := readNodeFile(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil // the node has never left the first phase
	}
	if err != nil {
		return err
	}
	return checkServedByConsul(text)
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

// checkServedByConsul decides by the content of NodeFile.
func checkServedByConsul(text []byte) error {
	var node struct {
		Move  migrateproto.Move
		Owner migrateproto.Cluster
	}
	refuse := func(why, next string) error {
		return &problem.Cause{What: "the redirect was not removed", Why: why, Next: next}
	}
	err := json.Unmarshal(text, &node)
	switch phase := node.Move.Phase; {
	case err != nil:
		return refuse(fmt.Sprintf("the node's %s does not say which cluster serves: %v", NodeFile, err), "Stop Consul's agent first.")
	case phase == migrateproto.Finalized:
		return refuse("the move is finalized, but Consul's agent still runs, and its data is stale", "Stop Consul's agent first.")
	case phase == migrateproto.Switching:
		return refuse("a switch is in progress, and Consul may be fenced", "Complete it with holdfast migrate -switch, or end it with holdfast migrate -switch -reverse.")
	case !phase.ServedByConsul() || node.Owner != migrateproto.Consul:
		return refuse("Holdfast serves this machine, so the data of Consul's agent is stale",
			"Return to Consul with holdfast migrate -switch -reverse, or finalize the move and stop the agent.")
	}
	return nil
}
