// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package resolver

import (
	"fmt"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

// maxEndingTokens bounds the tokens that are reported. Those that expire last give way.
const maxEndingTokens = 100

// An endingToken is a token that an operator must replace soon. It omits the description, in which a client may have put a secret.
type endingToken struct {
	accessor string
	expires  time.Time
}

// firstToEnd sorts tokens by their expiry, and returns a copy of the first maxEndingTokens.
func firstToEnd(tokens []endingToken) []endingToken {
	slices.SortStableFunc(tokens, func(a, b endingToken) int { return a.expires.Compare(b.expires) })
	return slices.Clone(tokens[:min(len(tokens), maxEndingTokens)])
}

// TokensProblem reports the tokens that expire soon, apart from short-lived ones and those of logins. Only the leader knows them.
// It is a notice, because a token may be meant to expire.
func (a *Resolver) TokensProblem(now time.Time) *api.Problem {
	known := a.endingTokens.Load()
	if on, _ := a.On(); !on || known == nil {
		return nil
	}
	var ending []api.Subject
	for _, t := range *known {
		if now.Before(t.expires) {
			// The time comes first, because the status names only the first few in the order of their details.
			detail := fmt.Sprintf("at %s, the token %s", t.expires.UTC().Format(time.RFC3339), t.accessor)
			ending = append(ending, api.Subject{Type: api.SubjectToken, Name: t.accessor, Detail: detail})
		}
	}
	if ending == nil {
		return nil
	}
	return health.About(api.Problem{
		Kind: string(health.TokenEnding), What: "an ACL token expires soon", Next: health.Next(health.RemedyTokenEnding),
	}, ending...)
}
