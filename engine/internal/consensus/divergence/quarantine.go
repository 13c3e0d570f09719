// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package divergence

import (
	"encoding/json"
	"fmt"
)

const quarantineVersion = 1

// Quarantine records that a server's state differs from the majority's. It is immutable.
type Quarantine struct {
	Version  int    `json:"version"`
	Own      Digest `json:"own"`
	Majority Digest `json:"majority"`
	// SupportedLevel is the newest format level of the binary that computed Own. 0.2.0 omits it.
	SupportedLevel uint64 `json:"supported_level,omitempty"`
}

// Difference describes what differs.
func (q *Quarantine) Difference() Difference {
	return Difference{Index: q.Own.Index, Tables: q.Own.Diff(&q.Majority), Diverged: true}
}

// ParseQuarantine decodes the JSON encoding of a Quarantine.
func ParseQuarantine(data []byte) (*Quarantine, error) {
	var q Quarantine
	if err := json.Unmarshal(data, &q); err != nil {
		return nil, err
	}
	if q.Version != quarantineVersion {
		return nil, fmt.Errorf("unsupported version %d: this binary supports version %d", q.Version, quarantineVersion)
	}
	return &q, nil
}
