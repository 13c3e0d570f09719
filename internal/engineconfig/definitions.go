// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package engineconfig

import (
	"fmt"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/textfile"
)

// Definitions are what a node registers and runs for its machine. A reload replaces them. They may contain tokens, so
// they are neither hashed nor reported. The engine validates them.
type Definitions struct {
	Services, Checks, Watches []Definition
}

// A Definition is one block of service, check, watches or their lists.
type Definition struct {
	// Key is the key that the block is written under, and Source its file.
	Key, Source string
	Block       map[string]any
}

// Refuse returns the error for an invalid definition.
func (d *Definition) Refuse(why error) error {
	return &problem.Cause{
		What: "the configuration is refused", Why: fmt.Sprintf("%s: %v", d.Key, why), Next: "Correct the definition, or remove it.",
		Field: d.Key, Err: &textfile.Error{File: d.Source},
	}
}

func (d *Definitions) services() *[]Definition { return &d.Services }
func (d *Definitions) checks() *[]Definition   { return &d.Checks }
func (d *Definitions) watches() *[]Definition  { return &d.Watches }

// blocksOf returns the blocks in a value of HCL or JSON. ok is false if it contains anything else.
func blocksOf(value any) (blocks []map[string]any, ok bool) {
	switch v := value.(type) {
	case nil:
		return nil, true
	case map[string]any:
		return []map[string]any{v}, true
	case []map[string]any:
		return v, true
	case []any:
		for _, element := range v {
			more, ok := blocksOf(element)
			if !ok {
				return nil, false
			}
			blocks = append(blocks, more...)
		}
		return blocks, true
	}
	return nil, false
}
