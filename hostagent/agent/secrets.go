// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agent

import (
	"cmp"
	"fmt"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/agenttokens"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// An engineSecret is sent next to a spec, which has only its version. The agent stores it, because the engine needs it at
// every start.
type engineSecret struct {
	attribute string
	name      string // in agentapi.Secrets
	version   func(*agentapi.Spec) string
	check     func(secret, version string) *problem.Cause
}

var (
	gossipKey = engineSecret{
		attribute: "gossip_key", name: agentapi.GossipKeySecret, check: agentapi.CheckGossipKey,
		version: func(s *agentapi.Spec) string { return s.GossipKeyVersion },
	}
	dnsToken = engineSecret{
		attribute: "dns_token", name: agentapi.DNSTokenSecret, check: agentapi.CheckDNSToken,
		version: func(s *agentapi.Spec) string { return s.DNSTokenVersion },
	}
)

// resolve returns the secret for spec: the one that was sent, or else the stored one if spec has the same version as the
// current spec. A dry run needs no secret.
func (e engineSecret) resolve(current *agentapi.Spec, stored string, spec *agentapi.Spec, sent agentapi.Secrets, dryRun bool) (string, error) {
	version := e.version(spec)
	if current == nil || e.version(current) != version {
		stored = ""
	}
	secret := cmp.Or(sent[e.name], stored)
	switch {
	case version == "", secret == "" && dryRun:
		return "", nil
	case stored != "" && secret != stored:
		return "", &problem.Cause{What: "the node spec is refused", Why: fmt.Sprintf("%[1]s has changed, but %[1]s_version has not", e.attribute),
			Next: "Restore the previous value, or change " + e.attribute + "_version to replace it.", Field: e.attribute}
	}
	if refused := e.check(secret, version); refused != nil {
		return "", refused
	}
	return secret, nil
}

// declaredTokens returns the engine's token file for the current spec.
func (a *Agent) declaredTokens(spec *agentapi.Spec) agenttokens.Declared {
	a.mu.Lock()
	defer a.mu.Unlock()
	return agenttokens.Declared{Format: agenttokens.Format, DNS: a.mu.dnsToken, DNSVersion: spec.DNSTokenVersion}
}

// hasDeclaredTokens reports whether the engine would read the tokens of the current spec.
func (a *Agent) hasDeclaredTokens(spec *agentapi.Spec) bool {
	found, err := agenttokens.Read(a.engineDir())
	if found == nil {
		return err == nil && spec.DNSTokenVersion == ""
	}
	return *found == a.declaredTokens(spec)
}
