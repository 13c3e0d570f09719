// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package settings declares the cluster settings: their names, valid values and defaults. The engine stores and applies
// them (engine/kv), and the provider validates and documents them without linking the engine.
package settings

import (
	"strconv"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/formatlevel"
)

// Names of the cluster settings.
const (
	// UnhealthyOpThreshold is how long an operation of a store's disk
	// may take before its log fails over.
	UnhealthyOpThreshold = "storage.wal_failover.unhealthy_op_threshold"
	// Hedge is how long an operation of a store's disk may take before it is also written to the side disk.
	// "auto" selects a delay somewhat above the disk's normal latency.
	Hedge = "storage.wal_failover.hedge"
	// MaxSyncDuration is how long one sync may take before MaxSyncExit applies.
	MaxSyncDuration = "storage.max_sync_duration"
	// MaxSyncExit is when an engine exits after MaxSyncDuration: ExitIfBlocked, ExitIfQuorum or ExitAlways.
	MaxSyncExit = "storage.max_sync_exit"
	// AutoRepair is whether a server repairs corrupt files without an operator.
	AutoRepair = "storage.auto_repair"
	// ScrubInterval is how often a server reads all its files to verify their checksums. Zero disables it.
	ScrubInterval = "storage.scrub_interval"
	// ACL is whether ACLs are enforced.
	ACL = ACLPrefix + "enabled"
	// ACLDefault is the policy for requests that no rule matches: "allow" or "deny".
	ACLDefault = ACLPrefix + "default_policy"
	// ExactRules can only be "true": ACL rules are always evaluated as Consul evaluates them.
	ExactRules = ACLPrefix + "exact_rules"
	// EnforceAgentTokens is whether servers require a token for the services and checks that a node registers.
	EnforceAgentTokens = ACLPrefix + "enforce_agent_tokens"
	// RestrictBootstrap is whether ACL bootstrap requires a server's owner token under default deny. It is false by
	// default, because an engine without a host agent has no such token. A leader that has a host agent sets it if it is unset.
	RestrictBootstrap = ACLPrefix + "restrict_bootstrap"
	// KeyListPolicy is whether listing keys requires the list permission.
	KeyListPolicy = ACLPrefix + "enable_key_list_policy"
	// SecretStorage is how the secrets of tokens are stored: SecretsHashed or SecretsReadable.
	SecretStorage = ACLPrefix + "secret_storage"
	// StrictRegistration is whether the catalog refuses the services and checks that the agent of their node would remove.
	StrictRegistration = "catalog.strict_registration"
	// RefuseLinkLocal is whether health checks from the API may not connect to link-local and cloud metadata addresses.
	RefuseLinkLocal = "checks.refuse_link_local"
	// KeepUnchangedIndex is whether a key keeps its ModifyIndex if a write does not change it.
	KeepUnchangedIndex = "kv.keep_unchanged_index"
	// HashInterval is how often servers compare a hash of their state. Zero disables it.
	HashInterval = "consistency.hash_interval"
	// CleanupDeadServers is whether the leader demotes a voter that stays unresponsive.
	CleanupDeadServers = "autopilot.cleanup_dead_servers"
	// LastContactThreshold is how long a server that is waiting to become a voter may be unresponsive.
	LastContactThreshold = "autopilot.last_contact_threshold"
	// MaxTrailingLogs is how many log entries such a server may lack.
	MaxTrailingLogs = "autopilot.max_trailing_logs"
	// StabilizationTime is how long a server must stay caught up before it becomes a voter.
	StabilizationTime = "autopilot.server_stabilization_time"
)

// MaxSyncVariable is the Variable of MaxSyncDuration. It is CockroachDB's environment variable with Holdfast's prefix.
const MaxSyncVariable = "HOLDFAST_ENGINE_MAX_SYNC_DURATION_DEFAULT"

// Values of MaxSyncExit.
const (
	// ExitIfBlocked keeps a server running for as long as its side disk accepts its log, or the others cannot serve without it.
	ExitIfBlocked = "if-blocked"
	// ExitIfQuorum keeps it running only for as long as the others cannot serve without it.
	ExitIfQuorum = "if-quorum"
	// ExitAlways makes it exit whatever the state of the other servers.
	ExitAlways = "always"
)

// Values of SecretStorage.
const (
	// SecretsHashed stores only the hash of a secret, so that no response, disk or backup reveals it.
	SecretsHashed = "hashed"
	// SecretsReadable also stores the secret itself, and returns it to tokens that may write ACLs, as Consul does.
	SecretsReadable = "readable"
)

// Kind is the form of a setting's value.
type Kind string

// KindDuration is a duration as Go writes it: "100ms", "1m30s".
const KindDuration Kind = "duration"

// KindAutoDuration is a duration, or Auto.
const KindAutoDuration Kind = "auto or duration"

// Auto is the value with which the engine selects a duration.
const Auto = "auto"

// KindCount is an integer from Setting.MinCount to Setting.MaxCount.
const KindCount Kind = "count"

// KindChoice is one of the values in Setting.Choices.
const KindChoice Kind = "choice"

// Setting is one row of the table of cluster settings.
type Setting struct {
	Name string
	Kind Kind
	// Default returns the value that applies if none is set. failover is whether failover is enabled.
	Default            func(failover bool) string
	Min, Max           time.Duration
	MinCount, MaxCount uint64
	Choices            []string
	Help               string
	// Variable names the environment variable that replaces Default on one server, if there is one.
	Variable string
	// Level is the lowest partition level at which the setting may be set, or 0 for any. A level up to formatlevel.Floor
	// matters only for the replay of old log entries.
	Level uint64
}

// ChoicesAt returns the values that the state machine accepts at a level. A replay must accept and refuse exactly what the
// release that wrote the log did, so they differ from Choices.
func (s *Setting) ChoicesAt(level uint64) []string {
	switch {
	case s.Name == ExactRules: // releases up to 0.6.0 accepted both
		return []string{"false", "true"}
	case s.Name == MaxSyncExit && level < formatlevel.V15: // releases up to 0.4.0 lacked ExitIfBlocked
		return []string{ExitAlways, ExitIfQuorum}
	}
	return s.Choices
}

// ValidCount reports whether a value is valid for a setting of KindCount.
func (s *Setting) ValidCount(value string) bool {
	n, err := strconv.ParseUint(value, 10, 64)
	return err == nil && s.MinCount <= n && n <= s.MaxCount
}

// All is sorted by name, and must not be modified. Replicas validate changes against it, so a value that an earlier
// version accepted must stay valid, and a new name or value may be set only once every server knows it.
var All = []Setting{
	{
		Name:    ACLDefault,
		Kind:    KindChoice,
		Choices: []string{"allow", "deny"},
		Default: func(bool) string { return "allow" },
		Help:    "whether requests that no rule matches are allowed, if `acl.enabled` is true",
		Level:   formatlevel.V5,
	},
	{
		Name:    KeyListPolicy,
		Kind:    KindChoice,
		Choices: []string{"false", "true"},
		Default: func(bool) string { return "false" },
		Help:    "whether listing keys requires the `list` permission instead of `read`",
		Level:   formatlevel.V9,
	},
	{
		Name:    ACL,
		Kind:    KindChoice,
		Choices: []string{"false", "true"},
		Default: func(bool) string { return "false" },
		Help:    "whether ACLs are enforced",
		Level:   formatlevel.V5,
	},
	{
		Name:    EnforceAgentTokens,
		Kind:    KindChoice,
		Choices: []string{"false", "true"},
		Default: func(bool) string { return "true" },
		Help:    "whether servers require a token with `service:write` for the services that a node registers",
		Level:   formatlevel.V9,
	},
	{
		Name:    ExactRules,
		Kind:    KindChoice,
		Choices: []string{"true"},
		Default: func(bool) string { return "true" },
		Help:    "has no effect: rules are always evaluated as in Consul",
		Level:   formatlevel.V9,
	},
	{
		Name:    RestrictBootstrap,
		Kind:    KindChoice,
		Choices: []string{"false", "true"},
		Default: func(bool) string { return "false" },
		Help:    "whether ACL bootstrap requires a server's owner token while the default policy is `deny`; servers that have a host agent, as with Terraform and `holdfast cluster`, set it to `true` if it is unset",
		Level:   formatlevel.V9,
	},
	{
		Name:    SecretStorage,
		Kind:    KindChoice,
		Choices: []string{SecretsHashed, SecretsReadable},
		Default: func(bool) string { return SecretsHashed },
		Help:    "whether only hashes of token secrets are stored, or new secrets stay readable with `acl:write` as in Consul; changing it to `hashed` erases the stored secrets",
		Level:   formatlevel.V11,
	},
	{
		Name:    CleanupDeadServers,
		Kind:    KindChoice,
		Choices: []string{"false", "true"},
		Default: func(bool) string { return "true" },
		Help:    "whether a voter that stays unresponsive is demoted, and with discovery removed, until it returns",
		Level:   formatlevel.V7,
	},
	{
		Name:    LastContactThreshold,
		Kind:    KindDuration,
		Default: func(bool) string { return "2s" },
		Min:     time.Millisecond, Max: time.Hour,
		Help:  "how long a server that is not yet a voter may be unresponsive and still count as caught up; a value below the default has the effect of the default",
		Level: formatlevel.V11,
	},
	{
		Name:     MaxTrailingLogs,
		Kind:     KindCount,
		Default:  func(bool) string { return "256" },
		MinCount: 16, MaxCount: 1_000_000, // under load, every server lacks a few entries
		Help:  "how many log entries a server that is not yet a voter may lack and still count as caught up",
		Level: formatlevel.V11,
	},
	{
		Name:    StabilizationTime,
		Kind:    KindDuration,
		Default: func(bool) string { return "10s" },
		Max:     time.Hour,
		Help:    "how long a server must stay caught up before it becomes a voter",
		Level:   formatlevel.V7,
	},
	{
		Name:    StrictRegistration,
		Kind:    KindChoice,
		Choices: []string{"false", "true"},
		Default: func(bool) string { return "false" },
		Help:    "whether the catalog refuses a new service or check for a server or client node, which would remove it within a minute",
		Level:   formatlevel.V11,
	},
	{
		Name:    RefuseLinkLocal,
		Kind:    KindChoice,
		Choices: []string{"false", "true"},
		Default: func(bool) string { return "true" },
		Help:    "whether health checks that are registered through the API may not connect to link-local and cloud metadata addresses",
		Level:   formatlevel.V9,
	},
	{
		Name:    HashInterval,
		Kind:    KindDuration,
		Default: func(bool) string { return "1m" },
		Max:     24 * time.Hour,
		Help:    "how often servers compare a hash of their data while it changes; `0s` disables the comparison",
		Level:   formatlevel.V6,
	},
	{
		Name:    History,
		Kind:    KindChoice,
		Choices: []string{"false", "true"},
		Default: func(bool) string { return "true" },
		Help:    "whether earlier values and deletions of keys are kept for `holdfast kv history` and `holdfast kv restore`; `false` deletes them",
		Level:   formatlevel.V14,
	},
	{
		Name:     HistoryMaxSize,
		Kind:     KindCount,
		Default:  func(bool) string { return "256" },
		MinCount: 1, MaxCount: 65536,
		Help:  "how many MiB of memory the history of each partition may use, if the data leaves that much free",
		Level: formatlevel.V14,
	},
	{
		Name:    HistoryRetention,
		Kind:    KindDuration,
		Default: func(bool) string { return "24h" },
		Min:     time.Minute, Max: 365 * 24 * time.Hour,
		Help:  "how long the history keeps a change",
		Level: formatlevel.V14,
	},
	{
		Name:    KeepUnchangedIndex,
		Kind:    KindChoice,
		Choices: []string{"false", "true"},
		Default: func(bool) string { return "true" },
		Help:    "whether a key keeps its index, and its watchers keep waiting, if a write changes neither its value nor its flags",
		Level:   formatlevel.V12,
	},
	{
		Name:    AutoRepair,
		Kind:    KindChoice,
		Choices: []string{"false", "true"},
		Default: func(bool) string { return "true" },
		Help:    "whether a server with a corrupt file repairs itself from its memory or from the other servers",
		Level:   formatlevel.V8,
	},
	{
		Name:     MaxSyncDuration,
		Variable: MaxSyncVariable,
		Kind:     KindDuration,
		Default: func(failover bool) string {
			if failover {
				return "40s" // leaves time for a failover attempt
			}
			return "20s"
		},
		Min: 100 * time.Millisecond, Max: time.Hour,
		Help: "how long one sync may take before `storage.max_sync_exit` decides whether the engine exits",
	},
	{
		Name:    MaxSyncExit,
		Kind:    KindChoice,
		Choices: []string{ExitAlways, ExitIfQuorum, ExitIfBlocked},
		Default: func(bool) string { return ExitIfBlocked },
		Help:    "when a stalled server exits after `storage.max_sync_duration`: always, if the others have a healthy quorum, or only if it also has no working side disk",
		Level:   formatlevel.V8,
	},
	{
		Name:    ScrubInterval,
		Kind:    KindDuration,
		Default: func(bool) string { return "1h" },
		Max:     30 * 24 * time.Hour,
		Help:    "how often a server reads its files to find corruption; `0s` disables scrubbing",
		Level:   formatlevel.V8,
	},
	{
		Name:    Hedge,
		Kind:    KindAutoDuration,
		Default: func(bool) string { return Auto },
		Max:     time.Second,
		Help:    "how long an operation waits for the data disk before it is also written to the side disk; `0s` writes to both concurrently",
		Level:   formatlevel.V4,
	},
	{
		Name:    UnhealthyOpThreshold,
		Kind:    KindDuration,
		Default: func(bool) string { return "100ms" },
		// The maximum is above the largest max_sync_duration, so that failover can be turned off regardless of the value of
		// max_sync_duration.
		Min: time.Millisecond, Max: 2 * time.Hour,
		Help: "how long a disk operation may take before the log fails over",
	},
}

// ACLPrefix is the name prefix of the ACL settings. Changing them requires the permission to manage ACLs.
const ACLPrefix = "acl."

// Lookup returns the setting with the given name: a row of All, or a revocation.
func Lookup(name string) (Setting, bool) {
	for i := range All {
		if All[i].Name == name {
			return All[i], true
		}
	}
	return lookupRevocation(name)
}
