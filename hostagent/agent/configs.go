// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agent

import (
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/internal/nodedir"
)

// configsKept is the number of configurations that are recorded. An engine with an older one needs a restart, but the
// status cannot list the differences.
const configsKept = 8

// configsRecord is the content of configs.json, newest first.
type configsRecord struct {
	Format  int            `json:"format"`
	Configs []configRecord `json:"configs"`
}

type configRecord struct {
	Hash string         `json:"hash"`
	Spec *agentapi.Spec `json:"spec"`
}

// with returns a copy of the record with the configuration added.
func (r configsRecord) with(hash string, spec *agentapi.Spec) configsRecord {
	next := configsRecord{Format: nodedir.Format, Configs: []configRecord{{hash, spec}}}
	for _, c := range r.Configs {
		if c.Hash != hash && len(next.Configs) < configsKept {
			next.Configs = append(next.Configs, c)
		}
	}
	return next
}

// spec returns the spec for a hash, or nil if the hash is unknown.
func (r configsRecord) spec(hash string) *agentapi.Spec {
	for _, c := range r.Configs {
		if c.Hash == hash {
			return c.Spec
		}
	}
	return nil
}

// addresses returns the HTTP addresses of the current spec and of all recorded configurations, ordered by how likely
// the engine is to listen on them.
func (r configsRecord) addresses(spec *agentapi.Spec) []string {
	all := []string{httpAddress(spec)}
	for _, c := range r.Configs {
		if address := httpAddress(c.Spec); !slices.Contains(all, address) {
			all = append(all, address)
		}
	}
	return all
}
