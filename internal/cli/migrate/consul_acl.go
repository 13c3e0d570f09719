// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"uuid"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrules"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// ErrPartial means that a cluster hides some of its data from the migration.
var ErrPartial = errors.New("the cluster cannot be read completely")

const useManagementToken = "Provide a token that has global-management and no deny rules, with -consul-token-file or CONSUL_HTTP_TOKEN."

func partial(why, next string, cause error) error {
	return &problem.Cause{What: "Consul cannot be read completely", Why: why, Next: next, Err: errors.Join(ErrPartial, cause)}
}

// consulEnforces returns what every version of Consul enforces.
func consulEnforces(keyListPolicy bool) migrateproto.Enforcement {
	return migrateproto.Enforcement{ExactRules: true, AgentTokens: true, KeyListPolicy: keyListPolicy}
}

// agentSelf is the response to /v1/agent/self.
type agentSelf struct {
	Config struct {
		Datacenter, PrimaryDatacenter, Version, NodeName string
		Server                                           bool
	}
	DebugConfig struct {
		ACLDefaultPolicy       string
		ACLResolverSettings    struct{ ACLDefaultPolicy string }
		ACLEnableKeyListPolicy *bool
		RequestLimitsWriteRate *float64 // nil before Consul 1.15
		RequestLimitsReadRate  *float64 // likewise
		AutoReloadConfig       bool
		SessionTTLMin          string
	}
	Stats struct {
		Raft struct {
			Last    string `json:"last_log_index"`
			Applied string `json:"applied_index"`
			Pending string `json:"fsm_pending"`
		}
	}
}

// enforcement returns the ACL mode of Consul's servers, and whether they enforce the key list policy. The configuration
// of a client agent may differ from theirs, so unless the agent is a server and reports both values, enforcement
// determines them with anonymous reads.
func (c *consul) enforcement(ctx context.Context, enabled bool, self *agentSelf) (mode migrateproto.ACLMode, keyList bool, err error) {
	debug := &self.DebugConfig
	policy := migrateproto.ACLMode(cmp.Or(debug.ACLResolverSettings.ACLDefaultPolicy, debug.ACLDefaultPolicy))
	keyList = debug.ACLEnableKeyListPolicy != nil && *debug.ACLEnableKeyListPolicy
	switch {
	case self.Config.Server && !enabled:
		return migrateproto.ACLOff, false, nil
	case self.Config.Server && debug.ACLEnableKeyListPolicy != nil && (policy == migrateproto.ACLAllow || policy == migrateproto.ACLDeny):
		return policy, keyList, nil
	}
	refuses := func(path, query string) bool {
		_, failure := c.do(ctx, request{method: http.MethodGet, path: path, query: query, anonymous: true}, nil)
		if failure != nil && !hasStatus(failure, http.StatusForbidden) && !hasStatus(failure, http.StatusNotFound) {
			err = cmp.Or(err, failure)
		}
		return hasStatus(failure, http.StatusForbidden)
	}
	missing := "/v1/kv/" + uuid.NewV4().String()
	denies := refuses(missing, "") || refuses("/v1/operator/raft/configuration", "")
	switch {
	case err != nil:
		return "", false, err
	case denies && enabled:
		keyList = refuses(missing, "keys")
		return migrateproto.ACLDeny, keyList, err
	case !denies && !enabled:
		return migrateproto.ACLOff, false, nil
	case !denies && policy != migrateproto.ACLDeny:
		return migrateproto.ACLAllow, keyList, nil
	}
	return "", false, partial("the ACL configuration of this agent does not match what its servers enforce", "Set -consul-addr to the address of a Consul server.", nil)
}

// checkToken reports whether ACLs are enabled. If they are, it returns an error unless the token may read everything,
// because Consul omits unreadable entries from lists, and its older versions do so silently. Even global-management is not
// enough if another policy of the token has a deny rule, which takes precedence.
func (c *consul) checkToken(ctx context.Context) (enabled bool, err error) {
	policies, err := c.ownPolicies(ctx)
	switch {
	case errors.Is(err, api.ErrACLDisabled):
		return false, nil
	case err == nil && !manages(policies), errors.Is(err, api.ErrPermissionDenied), hasStatus(err, http.StatusBadRequest):
		return true, partial("the token is missing, unknown or lacks the policy global-management", useManagementToken, err)
	case err != nil:
		return true, err
	}
	for _, link := range policies {
		if link.ID == migrateproto.ManagementID {
			continue
		}
		var p api.ACLPolicy
		if _, err := c.get(ctx, "/v1/acl/policy/"+link.ID, &p); err != nil {
			return true, err
		}
		if mayHaveRule(&p, "deny", hidesData) {
			return true, partial(fmt.Sprintf("the token has the policy %.80q, whose deny rules hide data", p.Name), useManagementToken, nil)
		}
	}
	return true, nil
}

func hidesData(r aclrules.Rule) bool {
	return r.Access == aclrules.Deny && slices.Contains([]aclrules.Resource{aclrules.Key, aclrules.Node, aclrules.Service, aclrules.Session, aclrules.Query, aclrules.ACL}, r.Resource)
}

// ownPolicies returns the policies of the token in use and of its roles.
func (c *consul) ownPolicies(ctx context.Context) ([]api.ACLLink, error) {
	var t struct{ Policies, Roles []api.ACLLink }
	if _, err := c.get(ctx, "/v1/acl/token/self", &t); err != nil {
		return nil, err
	}
	for _, link := range t.Roles {
		var role struct{ Policies []api.ACLLink }
		if _, err := c.get(ctx, "/v1/acl/role/"+link.ID, &role); err != nil {
			return nil, err
		}
		t.Policies = append(t.Policies, role.Policies...)
	}
	return t.Policies, nil
}

func manages(policies []api.ACLLink) bool {
	return slices.ContainsFunc(policies, func(l api.ACLLink) bool { return l.ID == migrateproto.ManagementID })
}
