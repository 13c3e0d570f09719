// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import "time"

// Names of the cluster settings.
const (
	// SettingUnhealthyOpThreshold is how long an operation of a store's disk
	// may take before its log fails over.
	SettingUnhealthyOpThreshold = "storage.wal_failover.unhealthy_op_threshold"
	// SettingHedge is how long an operation of a store's disk may take before it is also written to the side disk.
	// "auto" selects a delay somewhat above the disk's normal latency.
	SettingHedge = "storage.wal_failover.hedge"
	// SettingMaxSyncDuration is how long one sync may take before the engine considers the disk failed and exits.
	SettingMaxSyncDuration = "storage.max_sync_duration"
	// SettingMaxSyncExit is when an engine exits after SettingMaxSyncDuration: ExitIfQuorum or ExitAlways.
	SettingMaxSyncExit = "storage.max_sync_exit"
	// SettingAutoRepair is whether a server repairs corrupt files without an operator.
	SettingAutoRepair = "storage.auto_repair"
	// SettingScrubInterval is how often a server reads all its files to verify their checksums. Zero disables it.
	SettingScrubInterval = "storage.scrub_interval"
	// SettingACL is whether ACLs are enforced.
	SettingACL = SettingsOfACL + "enabled"
	// SettingACLDefault is the policy for requests that no rule matches: "allow" or "deny".
	SettingACLDefault = SettingsOfACL + "default_policy"
	// SettingExactRules is whether ACL rules are evaluated as Consul evaluates them. Earlier releases ignored letter case,
	// and the deny rules of a token with the policy global-management.
	SettingExactRules = SettingsOfACL + "exact_rules"
	// SettingEnforceAgentTokens is whether servers require a token for the services and checks that a node registers.
	SettingEnforceAgentTokens = SettingsOfACL + "enforce_agent_tokens"
	// SettingRestrictBootstrap is whether ACL bootstrap requires a server's owner token under default deny. It has no strict
	// default, because an engine without a host agent has no such token. An apply sets it when it opens a new cluster.
	SettingRestrictBootstrap = SettingsOfACL + "restrict_bootstrap"
	// SettingKeyListPolicy is whether listing keys requires the list permission.
	SettingKeyListPolicy = SettingsOfACL + "enable_key_list_policy"
	// SettingRefuseLinkLocal is whether health checks from the API may not connect to link-local and cloud metadata addresses.
	SettingRefuseLinkLocal = "checks.refuse_link_local"
	// SettingHashInterval is how often servers compare a hash of their state. Zero disables it.
	SettingHashInterval = "consistency.hash_interval"
	// SettingCleanupDeadServers is whether the leader demotes a voter that stays unresponsive.
	SettingCleanupDeadServers = "autopilot.cleanup_dead_servers"
	// SettingStabilizationTime is how long a server must stay caught up before it becomes a voter.
	SettingStabilizationTime = "autopilot.server_stabilization_time"
)

// Values of SettingMaxSyncExit.
const (
	// ExitIfQuorum keeps a server running on its side disk unless the other servers have a healthy quorum.
	ExitIfQuorum = "if-quorum"
	// ExitAlways makes it exit whatever the state of the other servers.
	ExitAlways = "always"
)

// SettingKind is the form of a setting's value.
type SettingKind string

// KindDuration is a duration as Go writes it: "100ms", "1m30s".
const KindDuration SettingKind = "duration"

// KindAutoDuration is a duration, or the word "auto", which parses as Auto.
const (
	KindAutoDuration SettingKind = "auto or duration"

	Auto time.Duration = -1
	auto               = "auto"
)

// KindChoice is one of the values in Setting.Choices.
const KindChoice SettingKind = "choice"

// Setting is one row of the table of cluster settings.
type Setting struct {
	Name string
	Kind SettingKind
	// Default returns the value that applies if none is set. failover is whether failover is enabled.
	Default  func(failover bool) string
	Min, Max time.Duration
	Choices  []string
	Help     string
	// Level is the lowest partition level at which the setting may be set, or 0 for any.
	Level uint64
	// Strict replaces Default in a cluster that was founded at Level or later. It is for a safer value that could lock out
	// the clients of an existing cluster. Risk describes what such a cluster permits without it.
	Strict, Risk string
}

// settingsTable is sorted by name. Replicas validate changes against it, so a value that an earlier version accepted
// must stay valid, and a new name may be set only once every server knows it.
var settingsTable = []Setting{
	{
		Name:    SettingACLDefault,
		Kind:    KindChoice,
		Choices: []string{"allow", "deny"},
		Default: func(bool) string { return "allow" },
		Help:    "whether requests that no rule matches are allowed, if `acl.enabled` is true",
		Level:   5,
	},
	{
		Name:    SettingKeyListPolicy,
		Kind:    KindChoice,
		Choices: []string{"false", "true"},
		Default: func(bool) string { return "false" },
		Help:    "whether listing keys requires the `list` permission instead of `read`",
		Level:   Level9,
	},
	{
		Name:    SettingACL,
		Kind:    KindChoice,
		Choices: []string{"false", "true"},
		Default: func(bool) string { return "false" },
		Help:    "whether ACLs are enforced",
		Level:   5,
	},
	{
		Name:    SettingEnforceAgentTokens,
		Kind:    KindChoice,
		Choices: []string{"false", "true"},
		Default: func(bool) string { return "false" },
		Help:    "whether servers require a token with `service:write` for the services that a node registers",
		Level:   Level9,
		Strict:  "true",
		Risk:    "any node can register as an instance of any service, whatever its tokens allow",
	},
	{
		Name:    SettingExactRules,
		Kind:    KindChoice,
		Choices: []string{"false", "true"},
		Default: func(bool) string { return "false" },
		Help:    "whether rules are case-sensitive, deny rules apply beside `global-management`, and requests are checked as in Consul; the table under \"Access control\" in the HTTP API reference lists all effects",
		Level:   Level9,
		Strict:  "true",
		Risk:    "ACL rules ignore letter case, and tokens with global-management ignore their deny rules",
	},
	{
		Name:    SettingRestrictBootstrap,
		Kind:    KindChoice,
		Choices: []string{"false", "true"},
		Default: func(bool) string { return "false" },
		Help:    "whether ACL bootstrap requires a server's owner token while the default policy is `deny`; true in clusters that Terraform or `holdfast cluster` 0.3.0 or later created",
		Level:   Level9,
	},
	{
		Name:    SettingCleanupDeadServers,
		Kind:    KindChoice,
		Choices: []string{"false", "true"},
		Default: func(bool) string { return "true" },
		Help:    "whether a voter that stays unresponsive is demoted until it returns",
		Level:   Level7,
	},
	{
		Name:    SettingStabilizationTime,
		Kind:    KindDuration,
		Default: func(bool) string { return "10s" },
		Max:     time.Hour,
		Help:    "how long a server must stay caught up before it becomes a voter",
		Level:   Level7,
	},
	{
		Name:    SettingRefuseLinkLocal,
		Kind:    KindChoice,
		Choices: []string{"false", "true"},
		Default: func(bool) string { return "false" },
		Help:    "whether health checks that are registered through the API may not connect to link-local and cloud metadata addresses",
		Level:   Level9,
		Strict:  "true",
		Risk:    "a client that can register a health check can read the machine's metadata service",
	},
	{
		Name:    SettingHashInterval,
		Kind:    KindDuration,
		Default: func(bool) string { return "1m" },
		Max:     24 * time.Hour,
		Help:    "how often servers compare a hash of their data while it changes; `0s` disables the comparison",
		Level:   6,
	},
	{
		Name:    SettingAutoRepair,
		Kind:    KindChoice,
		Choices: []string{"false", "true"},
		Default: func(bool) string { return "true" },
		Help:    "whether a server with a corrupt file repairs itself from its memory or from the other servers",
		Level:   Level8,
	},
	{
		Name: SettingMaxSyncDuration,
		Kind: KindDuration,
		Default: func(failover bool) string {
			if failover {
				return "40s" // leaves time for a failover attempt
			}
			return "20s"
		},
		Min: 100 * time.Millisecond, Max: time.Hour,
		Help: "how long one sync may take before the engine exits; see `storage.max_sync_exit`",
	},
	{
		Name:    SettingMaxSyncExit,
		Kind:    KindChoice,
		Choices: []string{ExitAlways, ExitIfQuorum},
		Default: func(bool) string { return ExitIfQuorum },
		Help:    "whether a server that writes to its side disk exits after `storage.max_sync_duration` always, or only if the others have a healthy quorum",
		Level:   Level8,
	},
	{
		Name:    SettingScrubInterval,
		Kind:    KindDuration,
		Default: func(bool) string { return "1h" },
		Max:     30 * 24 * time.Hour,
		Help:    "how often a server reads its files to find corruption; `0s` disables scrubbing",
		Level:   Level8,
	},
	{
		Name:    SettingHedge,
		Kind:    KindAutoDuration,
		Default: func(bool) string { return auto },
		Max:     time.Second,
		Help:    "how long an operation waits for the data disk before it is also written to the side disk; 0s: both concurrently",
		Level:   4,
	},
	{
		Name:    SettingUnhealthyOpThreshold,
		Kind:    KindDuration,
		Default: func(bool) string { return "100ms" },
		// Above the largest max_sync_duration, so that failover can be turned off
		// whatever that is.
		Min: time.Millisecond, Max: 2 * time.Hour,
		Help: "how long a disk operation may take before the log fails over",
	},
}

// SettingsOfACL is the name prefix of the ACL settings. Changing them requires the permission to manage ACLs.
const SettingsOfACL = "acl."
