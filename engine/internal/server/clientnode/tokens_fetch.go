// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package clientnode

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/jsonclient"
)

// An answer is what a server reports about a token.
type answer struct {
	token *acl.ExpandedToken // nil if ACLs are off
	id    *acl.Identity      // of token; only resolveToken sets it
	mode  aclMode
	index uint64 // of the server's ACL objects, also with acl.ErrUnknown; 0 if it reports none
	stale bool   // the server may have no leader
	// sent is when the token was requested. Unless the answer is stale, it reflects all earlier changes, but perhaps no later one.
	sent time.Time
}

// A tokenQuery has the parameters of a request for a token.
type tokenQuery struct {
	stale bool
	brief bool // the server may send the digests of rules in their place
}

var errRulesOmitted = errors.New("resolving the token: the server has omitted the rules of a policy")

// resolveToken asks a server about a token. It requests the text of long policies only if this node lacks one of them. The second
// answer then replaces the first, so a token is never combined with the policies of another state.
func (a *tokenCache) resolveToken(ctx context.Context, via http.RoundTripper, server, secret string, stale bool) (answer, error) {
	for _, brief := range []bool{true, false} {
		got, err := fetchToken(ctx, via, server, secret, tokenQuery{stale: stale, brief: brief})
		if got.token == nil {
			return got, err
		}
		if id, complete := a.policies.Identity(got.token); complete {
			got.id = id
			return got, nil
		}
	}
	return answer{}, errRulesOmitted
}

// fetchToken sends one request for a token. With an error, the answer has no token.
func fetchToken(ctx context.Context, via http.RoundTripper, server, secret string, q tokenQuery) (answer, error) {
	url := "http://" + server + "/v1/acl/token/self?expanded"
	if q.stale {
		url += "&stale"
	}
	if q.brief {
		url += "&" + acl.BriefParameter
	}
	client := jsonclient.Client{Transport: via, Header: http.Header{"X-Consul-Token": {acl.SecretForHeader(secret)}}, MaxBytes: maxResponse}
	sent := time.Now()
	resp, err := client.Get(ctx, url)
	if err != nil {
		return answer{}, err
	}
	if resp.Header.Get(api.SetupHeader) != "" {
		return answer{}, contract.ErrSetupPending
	}
	index, _ := strconv.ParseUint(resp.Header.Get("X-Consul-Index"), 10, 64) // 0 without the header
	switch resp.Status {
	case http.StatusUnauthorized:
		return answer{mode: aclOff, stale: q.stale}, nil
	case http.StatusForbidden:
		return answer{index: index}, acl.ErrUnknown
	}
	var t acl.ExpandedToken
	if err := resp.Decode(&t); err != nil {
		return answer{}, fmt.Errorf("resolving the token: %w", err)
	}
	return answer{token: &t, mode: aclModeOf(t.AgentACLDefaultPolicy), index: index, stale: q.stale, sent: sent}, nil
}
