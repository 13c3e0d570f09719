// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package spec

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

const (
	SettingThreshold = "storage.wal_failover.unhealthy_op_threshold"
	SettingMaxSync   = "storage.max_sync_duration"
	SettingHedge     = "storage.wal_failover.hedge"
	SettingACL       = "acl.enabled"
	SettingACLPolicy = "acl.default_policy"
)

// Setting is a cluster setting as the engine knows it. The provider does not link
// the engine; a test compares this table with the engine's own.
type Setting struct {
	Name         string
	Default      string // the default without failover
	WithFailover string // the default if failover is enabled
	Min, Max     time.Duration
	Help         string
	Choices      []string // allowed values; nil for a duration
}

// Settings lists all cluster settings.
var Settings = []Setting{
	{Name: SettingACLPolicy, Default: "allow", WithFailover: "allow", Help: "whether requests that no rule matches are allowed, if `acl.enabled` is true", Choices: []string{"allow", "deny"}},
	{Name: "acl.enable_key_list_policy", Default: "false", WithFailover: "false", Help: "whether listing keys requires the `list` permission instead of `read`", Choices: []string{"false", "true"}},
	{Name: SettingACL, Default: "false", WithFailover: "false", Help: "whether ACLs are enforced", Choices: []string{"false", "true"}},
	{Name: "acl.enforce_agent_tokens", Default: "false", WithFailover: "false", Help: "whether servers require a token with `service:write` for the services that a node registers; true in clusters created by 0.3.0 or later", Choices: []string{"false", "true"}},
	{Name: "acl.exact_rules", Default: "false", WithFailover: "false", Help: "whether rules are case-sensitive, deny rules apply beside `global-management`, and requests are checked as in Consul; the table under \"Access control\" in the HTTP API reference lists all effects; true in clusters created by 0.3.0 or later", Choices: []string{"false", "true"}},
	{Name: "acl.restrict_bootstrap", Default: "false", WithFailover: "false", Help: "whether ACL bootstrap requires a server's owner token while the default policy is `deny`; true in clusters that Terraform or `holdfast cluster` 0.3.0 or later created", Choices: []string{"false", "true"}},
	{Name: "autopilot.cleanup_dead_servers", Default: "true", WithFailover: "true", Help: "whether a voter that stays unresponsive is demoted until it returns", Choices: []string{"false", "true"}},
	{"autopilot.server_stabilization_time", "10s", "10s", 0, time.Hour, "how long a server must stay caught up before it becomes a voter", nil},
	{Name: "checks.refuse_link_local", Default: "false", WithFailover: "false", Help: "whether health checks that are registered through the API may not connect to link-local and cloud metadata addresses; true in clusters created by 0.3.0 or later", Choices: []string{"false", "true"}},
	{"consistency.hash_interval", "1m", "1m", 0, 24 * time.Hour, "how often servers compare a hash of their data while it changes; `0s` disables the comparison", nil},
	{Name: "storage.auto_repair", Default: "true", WithFailover: "true", Help: "whether a server with a corrupt file repairs itself from its memory or from the other servers", Choices: []string{"false", "true"}},
	{SettingMaxSync, "20s", "40s", 100 * time.Millisecond, time.Hour, "how long one sync may take before the engine exits; see `storage.max_sync_exit`", nil},
	{Name: "storage.max_sync_exit", Default: "if-quorum", WithFailover: "if-quorum", Help: "whether a server that writes to its side disk exits after `storage.max_sync_duration` always, or only if the others have a healthy quorum", Choices: []string{"always", "if-quorum"}},
	{"storage.scrub_interval", "1h", "1h", 0, 30 * 24 * time.Hour, "how often a server reads its files to find corruption; `0s` disables scrubbing", nil},
	{SettingHedge, auto, auto, 0, time.Second, "how long an operation waits for the data disk before it is also written to the side disk; `0s` writes to both concurrently", nil},
	{SettingThreshold, "100ms", "100ms", time.Millisecond, 2 * time.Hour, "how long a disk operation may take before the log fails over", nil},
}

// auto is accepted by the settings that have it as their default.
const auto = "auto"

// Observed returns the settings in have that should be compared with the configuration. It drops ACL settings that want
// omits: they are managed elsewhere, and omitting one must not change access control.
func Observed[T any](have map[string]string, want map[string]T) map[string]string {
	rest := maps.Clone(have)
	maps.DeleteFunc(rest, func(name, _ string) bool {
		_, wanted := want[name]
		return !wanted && strings.HasPrefix(name, aclPrefix)
	})
	return rest
}

// aclPrefix is the name prefix of the ACL settings.
const aclPrefix = "acl."

// CheckACLSettingsKept returns an error if want omits an ACL setting that old has.
func CheckACLSettingsKept(old, want map[string]string) *problem.Error {
	for _, name := range slices.Sorted(maps.Keys(old)) {
		if _, wanted := want[name]; !wanted && strings.HasPrefix(name, aclPrefix) {
			return &problem.Error{Field: "settings", What: "An ACL setting cannot be removed", Why: fmt.Sprintf("settings[%q] was %q: without it, the intended access control is ambiguous", name, old[name]),
				Next: "Restore it, or set the value explicitly, such as \"false\" for acl.enabled."}
		}
	}
	return nil
}

// CheckSetting validates one setting.
func CheckSetting(name, value string) *problem.Error {
	i := slices.IndexFunc(Settings, func(s Setting) bool { return s.Name == name })
	if i < 0 {
		var known []string
		for _, s := range Settings {
			known = append(known, s.Name)
		}
		return &problem.Error{What: "Unknown setting", Why: fmt.Sprintf("settings[%q]: the engine has no such setting", name),
			Next: "The settings are " + strings.Join(known[:len(known)-1], ", ") + " and " + known[len(known)-1] + "."}
	}
	s := Settings[i]
	if s.Choices != nil {
		if slices.Contains(s.Choices, value) {
			return nil
		}
		return &problem.Error{What: "Invalid setting", Why: fmt.Sprintf("settings[%q] = %q: not supported", name, value), Next: "Write " + strings.Join(s.Choices, " or ") + "."}
	}
	if s.Default == auto && value == auto {
		return nil
	}
	d, err := time.ParseDuration(value)
	switch {
	case err != nil:
		return &problem.Error{What: "Invalid setting", Why: fmt.Sprintf("settings[%q] = %q: this is not a duration", name, value),
			Next: fmt.Sprintf("Write a number and a unit: %s.", s.Default)}
	case d < s.Min || d > s.Max:
		return &problem.Error{What: "Invalid setting", Why: fmt.Sprintf("settings[%q] = %q: out of range", name, value),
			Next: fmt.Sprintf("Choose a value from %v to %v.", s.Min, s.Max)}
	}
	return nil
}

// ThresholdAboveSync returns a warning if the mode enables failover but the settings, including defaults, prevent it.
func ThresholdAboveSync(set map[string]string, mode string) *problem.Error {
	if mode == Disabled {
		return nil
	}
	value := func(name string) (string, time.Duration) {
		i := slices.IndexFunc(Settings, func(s Setting) bool { return s.Name == name })
		v := Settings[i].WithFailover
		if own, ok := set[name]; ok {
			v = own
		}
		d, err := time.ParseDuration(v)
		if err != nil {
			return v, -1
		}
		return v, d
	}
	threshold, t := value(SettingThreshold)
	maxSync, m := value(SettingMaxSync)
	if t < 0 || m < 0 || t <= m {
		return nil
	}
	return &problem.Error{
		Field: "settings",
		What:  "These settings turn failover off",
		Why: fmt.Sprintf("%s is %s, above %s, which is %s: no log fails over, although wal_failover.mode is %q",
			SettingThreshold, threshold, SettingMaxSync, maxSync, mode),
		Next: "This is how to disable failover without restarting the engines. To enable it, set the threshold below the other setting.",
	}
}
