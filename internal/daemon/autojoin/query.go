// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package autojoin

import (
	"context"
	"net/http"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/joinentry"
)

// A query lists the machines that a cloud entry selects. It is not safe for concurrent use.
type query interface {
	// hosts returns the addresses of the machines, without ports. It may return a partial list with an error.
	hosts(ctx context.Context, client *http.Client) ([]string, error)
}

// newQuery returns the query for a cloud entry. It makes no request.
func newQuery(entry string) (query, error) {
	selector, err := joinentry.ParseSelector(entry)
	switch {
	case err != nil:
		return nil, err
	case selector.AWS != nil:
		return newAWSQuery(selector.AWS), nil
	case selector.Azure != nil:
		return newAzureQuery(selector.Azure), nil
	default:
		return &gceQuery{GCE: *selector.GCE}, nil
	}
}
