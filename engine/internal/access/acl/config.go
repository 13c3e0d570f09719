// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package acl

import (
	"crypto/subtle"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrules"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

// Config is the acl block of a node's configuration. It is a lower bound: the cluster's settings may be stricter. The
// zero value requires nothing, and the other fields apply only with Enabled.
type Config struct {
	Enabled bool
	// Deny requires the default policy "deny".
	Deny bool
	// DenyWhenDown makes a client node refuse cached tokens while no server responds.
	DenyWhenDown bool
	// EnableKeyListPolicy requires settings.KeyListPolicy. It has no effect on a client node.
	EnableKeyListPolicy bool

	// InitialManagementToken is the secret of a management token that a server creates once.
	InitialManagementToken string
	// DefaultToken is used for this node's HTTP requests without a token, and DNSToken for its DNS queries.
	DefaultToken, DNSToken string
	// DeclaredDNSToken is the DNS token of the whole cluster. It overrides every other, and cannot be replaced through the API.
	DeclaredDNSToken string
	// RecoveryToken may use this node's agent endpoints, even without a leader.
	RecoveryToken string
	// RegistrationToken registers the services of configuration files that have no token of their own.
	RegistrationToken string
	// AgentToken registers those services if neither RegistrationToken nor DefaultToken is set. The node's own entry
	// needs only its certificate.
	AgentToken string
	// PersistTokens keeps the tokens that are set through the API across restarts.
	PersistTokens bool

	tokens *agentTokens // nil before Start
}

// Settings returns the cluster settings that the configuration requires.
func (c *Config) Settings() map[string]string {
	required := map[string]string{}
	if c.Enabled {
		required[settings.ACL] = "true"
		if c.Deny {
			required[settings.ACLDefault] = "deny"
		}
		if c.EnableKeyListPolicy {
			required[settings.KeyListPolicy] = "true"
		}
	}
	return required
}

// RecoveryName is the accessor of Config.RecoveryToken.
const RecoveryName = "agent recovery"

// Recovery returns the identity of RecoveryToken on a node, or nil for any other secret.
func (c *Config) Recovery(node, secret string) *Identity {
	if !sameSecret(c.Token(TokenRecovery), secret) {
		return nil
	}
	rules := []aclrules.Rule{{Resource: aclrules.Agent, Name: aclrules.Agent.Fold(node), Access: aclrules.Write}, {Resource: aclrules.Node, Prefix: true, Access: aclrules.Read}}
	return NewIdentity(RecoveryName, Merge(rules), false).IgnoringCase()
}

// IsInitialManagement reports whether a secret is InitialManagementToken.
func (c *Config) IsInitialManagement(secret string) bool {
	return sameSecret(c.InitialManagementToken, secret)
}

func sameSecret(configured, secret string) bool {
	return configured != "" && subtle.ConstantTimeCompare([]byte(configured), []byte(secret)) == 1
}
