// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package engineconfig

import (
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

// A consequence is what happens because a key is ignored, and the remedy.
type consequence struct{ what, next string }

// The values of the column missed.
var (
	noLog          = consequence{"the log does not reach its destination", "Correct the value"}
	otherLog       = consequence{"the log is written or rotated by the default", "Correct the value"}
	noAudit        = consequence{"no audit log is written there", "Add a sink with channels = audit to log_config_file, and remove the key"}
	noMetrics      = consequence{"no metrics are sent there", "Scrape /v1/agent/metrics, or set a valid address for StatsD"}
	noBackups      = consequence{"it saves no snapshots", "Configure the block backup, and remove the key"}
	noLimit        = consequence{"this limit does not protect the servers", "Use limits.request_limits, and remove the key"}
	noReload       = consequence{"changed tokens, services and checks are not reloaded", "Run the command reload after a change, and remove the key"}
	noExit         = consequence{"a node that cannot join does not exit", "Monitor /_status/ready, and remove the key"}
	votes          = consequence{"this server votes, and counts toward the quorum", "Use a client node, or voter = false in servers"}
	otherTiming    = consequence{"a slow node may be declared failed sooner or later than configured", "Remove the block"}
	otherNetwork   = consequence{"gossip listens at bind_addr", "Set bind_addr, and remove the key"}
	keysOnDisk     = consequence{"rotated gossip keys are stored in the data directory", "Protect that directory, and remove the key"}
	outputStored   = consequence{"the output of checks is stored in the catalog and in backups", "Make the checks print nothing, and remove the key"}
	noStaleReads   = consequence{"queries that do not ask for ?stale may fail without a leader", "Add ?stale to those queries, and remove the key"}
	otherAutopilot = consequence{"servers count as healthy by the cluster's settings", "Change the setting of that name, and remove the key"}
)

// Missed returns a problem for each ignored key whose absence an operator would notice only in an incident.
func (s *Source) Missed(c *Config) (all []api.Problem) {
	var reported []*row
	for _, k := range s.Verdicts(c) {
		r := table().covering(currentName(k.Name), func(r *row) bool { return r != noRow })
		forServers := c.Client != nil && table().row(blockOf(k.Name)).role == serversOnly
		if r.missed == nil || forServers || k.Verdict != Ignored || k.Reason == alwaysSo || slices.Contains(reported, r) {
			continue
		}
		reported = append(reported, r)
		all = append(all, api.Problem{Kind: string(health.KeyIgnored), What: k.Name + " is ignored", Why: r.missed.what, Next: r.missed.next})
	}
	return all
}
