// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package supervise

import (
	"fmt"
	"path/filepath"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/atomicfile"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/record"
)

const wantedFile = "wanted.json"

type wantedRecord struct {
	Format int    `json:"format"`
	Wanted string `json:"wanted"` // running | stopped
}

// saveWanted persists the desired state in dir.
func saveWanted(dir string, running bool) error {
	w := wantedRecord{format, agentapi.EngineRunning}
	if !running {
		w.Wanted = agentapi.EngineStopped
	}
	return atomicfile.WriteJSON(filepath.Join(dir, wantedFile), w)
}

// loadWanted returns the desired state, or true if it was never saved.
func loadWanted(dir string) (running bool, err error) {
	path := filepath.Join(dir, wantedFile)
	var w wantedRecord
	switch found, err := record.Read(path, &w, &w.Format, format); {
	case err != nil:
		return false, err
	case !found, w.Wanted == agentapi.EngineRunning:
		return true, nil
	case w.Wanted == agentapi.EngineStopped:
		return false, nil
	}
	return false, fmt.Errorf("%s requests %q, which this binary does not support", path, w.Wanted)
}
