// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package aclhttp

import (
	"cmp"
	"reflect"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/authz"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// tokenRequest is a token as clients send it.
type tokenRequest struct {
	api.ACLToken
	ExpirationTTL any   // "1h", or nanoseconds
	Local         *bool // nil keeps the existing token's value
	Rules         string
	templated
	clusterWide
}

func (req *tokenRequest) CheckRequest() error {
	if req.Rules != "" {
		return request.BadRequest("Rules cannot be specified for a token: put them in a policy")
	}
	if req.ExpirationTime != nil && req.ExpirationTime.IsZero() {
		req.ExpirationTime = nil
	}
	return cmp.Or(req.refuse(), req.clusterWide.CheckRequest())
}

func (req *tokenRequest) hasTTL() bool {
	return req.ExpirationTTL != nil && req.ExpirationTTL != "" && req.ExpirationTTL != float64(0)
}

// changesExpiration reports whether the request would change the token's lifetime.
func (req *tokenRequest) changesExpiration(was *api.ACLToken) bool {
	return req.hasTTL() || req.ExpirationTime != nil && (was.ExpirationTime == nil || !req.ExpirationTime.Equal(*was.ExpirationTime))
}

// checkUpdate rejects changes to the fields that are fixed when a token is created. hash is the hash of the token's
// secret.
func (req *tokenRequest) checkUpdate(c kv.Catalog, was *api.ACLToken, hash string) error {
	switch {
	case req.AccessorID != "" && !strings.EqualFold(req.AccessorID, was.AccessorID):
		return request.BadRequest("Invalid AccessorID: it does not match the ID in the path")
	case req.SecretID != "" && req.SecretID != authz.HiddenSecret && acl.AliasOf(req.SecretID) != hash:
		return request.BadRequest("Changing a token's SecretID is not permitted: create another token, and delete this one")
	case req.changesExpiration(was):
		return request.BadRequest("Cannot change expiration time of a token: create another one")
	case req.Local != nil && *req.Local != was.Local && (*req.Local || c.Settings().Enabled(kv.SettingExactRules)): // released providers always send false
		return request.BadRequest("Cannot toggle local mode of a token: create another one")
	}
	return nil
}

// checkClone rejects fields that differ from the original, because a clone would ignore them. Consul's clients send
// either only the description, or the original token with a new description.
func (req *tokenRequest) checkClone(c kv.Catalog, was *api.ACLToken) error {
	differs := func(asked, has []api.ACLLink, find finder) bool {
		links, err := resolveLinks(c, "", asked, find)
		return err != nil || len(links) > 0 && !slices.EqualFunc(links, has, func(a, b api.ACLLink) bool { return a.ID == b.ID })
	}
	switch {
	case was.AuthMethod != "":
		return request.BadRequest("Cannot clone a token created from an auth method: log in again")
	case req.changesExpiration(was), differs(req.Policies, was.Policies, policyOf), differs(req.Roles, was.Roles, roleOf),
		len(req.ServiceIdentities) > 0 && !reflect.DeepEqual(req.ServiceIdentities, was.ServiceIdentities),
		len(req.NodeIdentities) > 0 && !slices.Equal(req.NodeIdentities, was.NodeIdentities):
		return request.BadRequest("A clone has the permissions and the expiration time of the original: specify only its Description, or create a token")
	}
	return nil
}
