// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package config

import (
	"fmt"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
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
	return &agentapi.Error{
		What: "the configuration is refused", Why: fmt.Sprintf("%s: %v", d.Key, why), Next: "Correct the definition, or remove it.",
		Field: d.Key, Err: &textfile.Error{File: d.Source},
	}
}

// definitionKeys are the keys of definitions, in the order in which those of one file are added.
var definitionKeys = []string{"service", "services", "check", "checks", "watches"}

// take moves the definitions from tree to d. As in Consul, those of several files add up.
func (d *Definitions) take(tree map[string]any, source string) error {
	lists := []*[]Definition{&d.Services, &d.Services, &d.Checks, &d.Checks, &d.Watches}
	for i, key := range definitionKeys {
		blocks, ok := blocksOf(tree[key])
		if !ok {
			return &agentapi.Error{Why: key + " has to be a block, or a list of blocks", Field: key}
		}
		for _, block := range blocks {
			*lists[i] = append(*lists[i], Definition{Key: key, Source: source, Block: block})
		}
		delete(tree, key)
	}
	return nil
}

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
