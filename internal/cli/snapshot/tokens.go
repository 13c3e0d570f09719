// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package snapshot

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/offline"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
)

// maxListedTokens limits the tokens that a confirmation names. A dry run names all.
const maxListedTokens = 20

// surveyTokens describes the tokens that a restore of the archive makes valid.
func (o *snapshotRestore) surveyTokens(ctx context.Context, c *api.Client, archive io.Reader) ([]string, error) {
	saved, err := offline.ReadArchiveTokens(archive)
	if err != nil {
		return nil, err
	}
	current, err := c.ACLTokens(ctx)
	if err != nil {
		return nil, fmt.Errorf("listing the tokens: %w", err)
	}
	revived := revivedTokens(saved, current, time.Now())
	if o.dryRun {
		return describeRevived(revived, len(revived)), nil
	}
	return describeRevived(revived, maxListedTokens), nil
}

// revivedTokens returns the saved tokens that have not expired, and that the cluster does not have. A token that was created
// again under the same accessor ID may have another secret, so it counts as another token.
func revivedTokens(saved, current []api.ACLToken, now time.Time) (revived []api.ACLToken) {
	created := make(map[string]time.Time, len(current))
	for _, t := range current {
		created[t.AccessorID] = t.CreateTime
	}
	for _, t := range saved {
		at, exists := created[t.AccessorID]
		kept := exists && at.Equal(t.CreateTime)
		expired := t.ExpirationTime != nil && !now.Before(*t.ExpirationTime)
		if !kept && !expired {
			revived = append(revived, t)
		}
	}
	return revived
}

// describeRevived names at most limit of the tokens.
func describeRevived(tokens []api.ACLToken, limit int) []string {
	if len(tokens) == 0 {
		return []string{"Tokens: the restore brings back no deleted token."}
	}
	lines := []string{fmt.Sprintf("Warning: the restore grants access to %s that this cluster has deleted, replaced or never had:", command.Count(len(tokens), "token"))}
	for _, t := range tokens[:min(len(tokens), limit)] {
		lines = append(lines, fmt.Sprintf("  %s %.80q", t.AccessorID, t.Description))
	}
	if len(tokens) > limit {
		lines = append(lines, fmt.Sprintf("  and %d more, which -dry-run lists", len(tokens)-limit))
	}
	return append(lines, "To prevent that, use -keep-acls. To revoke only some, run `holdfast acl token delete` after the restore.")
}
