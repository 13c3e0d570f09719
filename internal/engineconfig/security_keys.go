// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package engineconfig

import (
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
)

// ACL is Consul's acl block.
type ACL struct {
	Enabled       *bool     `json:"enabled,omitempty"`
	DefaultPolicy string    `json:"default_policy,omitempty"`
	DownPolicy    string    `json:"down_policy,omitempty"`
	Tokens        ACLTokens `json:"tokens,omitzero"`
}

// ACLTokens are the secrets in the block acl.tokens.
type ACLTokens struct {
	InitialManagement string `json:"initial_management,omitempty"`
	Default           string `json:"default,omitempty"`
	DNS               string `json:"dns,omitempty"`
	AgentRecovery     string `json:"agent_recovery,omitempty"`
	// Agent and Registration are set in Access only. In a File, they are among OtherSecurityKeys.
	Agent        string `json:"-"`
	Registration string `json:"-"`
}

// hidden replaces the secrets that are set. A fingerprint would allow guessing a weak one offline.
func (t ACLTokens) hidden() ACLTokens {
	for _, secret := range []*string{&t.InitialManagement, &t.Default, &t.DNS, &t.AgentRecovery} {
		if *secret != "" {
			*secret = agentapi.Hidden
		}
	}
	return t
}

// HTTPConfig is Consul's http_config block.
type HTTPConfig struct {
	BlockEndpoints     []string `json:"block_endpoints,omitempty"`
	AllowWriteHTTPFrom []string `json:"allow_write_http_from,omitempty"`
	UseCache           *bool    `json:"use_cache,omitempty"`
}
