// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package redirect

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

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
	text, err := os.ReadFile(filepath.Join(dir, NodeFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil // the node has never left the first phase
	}
	if err != nil {
		return err
	}
	return checkServedByConsul(text)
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
