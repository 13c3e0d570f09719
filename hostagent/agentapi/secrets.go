// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agentapi

import (
	"encoding/base64"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/lazyregexp"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// GossipKeySecret is the name of the gossip key in Secrets. Unlike other secrets, the agent stores it, because the
// engine needs it at every start.
const GossipKeySecret = "holdfast:gossip_key"

// DNSTokenSecret is the name of the DNS token in Secrets. The agent stores it, like the gossip key.
const DNSTokenSecret = "holdfast:dns_token"

var tokenRE = lazyregexp.New(`^[[:xdigit:]]{8}(-[[:xdigit:]]{4}){3}-[[:xdigit:]]{12}$`)

// CheckDNSToken returns an error unless token and version are both empty or both valid. The error does not contain the token.
func CheckDNSToken(token, version string) *problem.Cause {
	refuse := func(field, why, next string) *problem.Cause {
		return &problem.Cause{What: options.RefusedSpec, Why: why, Next: next, Field: field}
	}
	switch {
	case token == "" && version == "":
	case token == "":
		return refuse("dns_token_version", "dns_token_version is set without dns_token", "Set both, or neither.")
	case version == "":
		return refuse("dns_token", "dns_token is set without dns_token_version", `Set dns_token_version = "1", and change it with the token.`)
	case !tokenRE.MatchString(token):
		return refuse("dns_token", "dns_token is not a UUID", "Use the secret of an ACL token, without white space.")
	}
	return nil
}

// CheckGossipKey returns an error unless key and version are both empty or both valid. The error does not contain the key.
func CheckGossipKey(key, version string) *problem.Cause {
	refuse := func(field, why, next string) *problem.Cause {
		return &problem.Cause{What: options.RefusedSpec, Why: why, Next: next, Field: field}
	}
	b, err := base64.StdEncoding.DecodeString(key)
	switch {
	case key == "" && version == "":
	case key == "":
		return refuse("gossip_key_version", "gossip_key_version is set without gossip_key", "Set both, or neither.")
	case version == "":
		return refuse("gossip_key", "gossip_key is set without gossip_key_version", `Set gossip_key_version = "1", and change it whenever the key changes.`)
	case err != nil || !slices.Contains([]int{16, 24, 32}, len(b)):
		return refuse("gossip_key", "gossip_key is not 16, 24 or 32 bytes in base64", "Generate a key with holdfast keygen.")
	}
	return nil
}
