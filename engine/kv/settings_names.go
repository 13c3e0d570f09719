// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

// Setting describes a cluster setting, and SettingKind is the form of its value.
type (
	Setting     = settings.Setting
	SettingKind = settings.Kind
)

// The kinds of settings.
const (
	KindDuration     = settings.KindDuration
	KindAutoDuration = settings.KindAutoDuration
	KindChoice       = settings.KindChoice
)

// Auto is what ParseSetting returns for the value "auto".
const Auto time.Duration = -1

// Names of cluster settings. KnownSettings describes them.
const (
	SettingUnhealthyOpThreshold = settings.UnhealthyOpThreshold
	SettingHedge                = settings.Hedge
	SettingMaxSyncDuration      = settings.MaxSyncDuration
	SettingMaxSyncExit          = settings.MaxSyncExit
	SettingAutoRepair           = settings.AutoRepair
	SettingScrubInterval        = settings.ScrubInterval
	SettingACL                  = settings.ACL
	SettingACLDefault           = settings.ACLDefault
	SettingExactRules           = settings.ExactRules
	SettingEnforceAgentTokens   = settings.EnforceAgentTokens
	SettingRestrictBootstrap    = settings.RestrictBootstrap
	SettingKeyListPolicy        = settings.KeyListPolicy
	SettingRefuseLinkLocal      = settings.RefuseLinkLocal
	SettingHashInterval         = settings.HashInterval
	SettingCleanupDeadServers   = settings.CleanupDeadServers
	SettingStabilizationTime    = settings.StabilizationTime
)

// Values of SettingMaxSyncExit.
const (
	ExitIfQuorum = settings.ExitIfQuorum
	ExitAlways   = settings.ExitAlways
)

// SettingsOfACL is the name prefix of the ACL settings. Changing them requires the permission to manage ACLs.
const SettingsOfACL = settings.ACLPrefix
