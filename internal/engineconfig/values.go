// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package engineconfig

import (
	"crypto/sha256"
	"encoding/hex"
	"maps"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
)

// Values returns every key that is set, under the name that it has in a node spec, for agentapi.Compare. The gossip
// key is replaced by a fingerprint, and an invalid entry of retry_join by a placeholder. Keys that only affect the start of
// an engine are omitted.
func (f *File) Values() map[string]string {
	g := *f
	g.ConvertLog, g.WALFailover, g.RaftLogStore = false, "", f.RaftLogStore.WithDefaults()
	g.ACL.Tokens = f.ACL.Tokens.hidden()
	for _, list := range []*[]string{&g.RetryJoin, &g.RetryJoinWAN, &g.StartJoinWAN} {
		*list = slices.Clone(*list)
		for i, entry := range *list {
			(*list)[i] = shownJoin(entry)
		}
	}
	g.Stores = slices.Clone(f.Stores)
	for i := range g.Stores {
		g.Stores[i].ID = ""
	}
	if f.Encrypt != "" {
		sum := sha256.Sum256([]byte(f.Encrypt))
		g.Encrypt = hex.EncodeToString(sum[:8])
	}
	values := agentapi.Flatten(&g)
	for _, r := range table().rows {
		if v, ok := values[r.name]; ok && r.attribute != "" {
			values[r.attribute] = v
			delete(values, r.name)
		}
	}
	values["wal_failover.mode"] = options.Disabled
	if failover, side, err := ParseFailover(f.WALFailover); err == nil && failover.Mode != "" { // Config reports the error
		values["wal_failover.mode"] = failover.Mode
		if side != nil {
			values["side_disk.path"] = side.Path
		}
	}
	return values
}

// record notes name as the source of the attributes that have changed since the last call. An empty name stands for the
// flags.
func (s *Source) record(name string) {
	values := s.File.Values()
	if s.values != nil {
		if s.sources == nil {
			s.sources = map[string]string{}
		}
		for _, c := range agentapi.Compare(s.values, values, "") {
			s.sources[c.Attribute] = name
		}
	}
	s.values = values
}

// FailoverVariable is the environment variable with the default of wal_failover.
const FailoverVariable = "HOLDFAST_WAL_FAILOVER"

// DefaultFailover sets wal_failover to the value of FailoverVariable, unless a source has set it.
func (s *Source) DefaultFailover(value string) {
	if s.File.WALFailover != "" || value == "" {
		return
	}
	s.record("")
	s.File.WALFailover = value
	s.record(api.VariableSource + FailoverVariable)
	s.sources["wal_failover.mode"] = api.VariableSource + FailoverVariable // also if it states the default
}

// Running returns the report of an engine that runs with s.File. Call it before File.Config, which resolves templates.
func (s *Source) Running() *api.RunningConfig {
	s.record("") // the caller may have applied flags
	r := &api.RunningConfig{Files: []string{}, Values: maps.Clone(s.values), Sources: maps.Clone(s.sources)}
	for _, f := range s.files {
		if f.name != fragmentSource {
			r.Files = append(r.Files, f.name)
		}
	}
	return r
}

// Reloaded returns the report of an engine that ran with old and has reloaded next. Attributes that need a restart
// keep their values.
func Reloaded(old, next *api.RunningConfig) *api.RunningConfig { return reloaded(old, next, false) }

// RunningAfterReload is Reloaded for an engine that runs with c. A retry_join that is a static list takes effect immediately.
func (c *Config) RunningAfterReload(next *Config) *api.RunningConfig {
	static := func(c *Config) bool { return c.Finds == nil && c.Client == nil }
	return reloaded(c.Running, next.Running, static(c) && static(next))
}

func reloaded(old, next *api.RunningConfig, staticList bool) *api.RunningConfig {
	r := &api.RunningConfig{Files: old.Files, Values: maps.Clone(next.Values), Sources: map[string]string{}}
	maps.Copy(r.Sources, next.Sources)
	keep := func(to, from map[string]string, attribute string) {
		if v, ok := from[attribute]; ok {
			to[attribute] = v
		} else {
			delete(to, attribute)
		}
	}
	for _, c := range agentapi.Compare(old.Values, next.Values, old.Values["node"]) {
		if c.Restart && (!staticList || c.Attribute != "retry_join" && c.Attribute != "bootstrap_expect") {
			keep(r.Values, old.Values, c.Attribute)
			keep(r.Sources, old.Sources, c.Attribute)
		}
	}
	return r
}
