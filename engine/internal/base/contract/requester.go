// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package contract

import (
	"context"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

type requesterKey struct{}

// WithRequester returns a context for the writes that a node makes because a client has asked it to. The client becomes their
// author. It grants no permission.
func WithRequester(ctx context.Context, client kv.Author) context.Context {
	return context.WithValue(ctx, requesterKey{}, client)
}

// RequesterOf returns the client of WithRequester, or the zero value.
func RequesterOf(ctx context.Context) kv.Author {
	client, _ := ctx.Value(requesterKey{}).(kv.Author)
	return client
}
