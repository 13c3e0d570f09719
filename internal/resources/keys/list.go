// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package keys

import (
	"context"
	"errors"
	"fmt"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// Limits of one prefix, which keep the result within what Terraform handles in a state.
const (
	MaxKeys  = 10_000
	MaxBytes = 16 << 20
)

// List returns all keys with a prefix, or an error. A node omits the keys that the token may not read instead of refusing
// the request, and such a partial result would make Terraform destroy whatever is derived from the missing keys.
func List(ctx context.Context, c *api.Client, prefix string, how api.Read) ([]api.KVPair, error) {
	if _, _, err := c.Get(ctx, prefix, how); err != nil && !errors.Is(err, api.ErrNotFound) {
		return nil, err
	}
	tooLarge := func(have string) error {
		return &problem.Error{Field: "prefix", What: "The prefix has too much data", Next: "Use a longer prefix.",
			Why: fmt.Sprintf("%q has %s, and the limits are %d keys and %d MiB", prefix, have, MaxKeys, MaxBytes>>20)}
	}
	keys, _, err := c.Keys(ctx, prefix, "", how)
	if err != nil {
		return nil, err
	}
	if len(keys) > MaxKeys {
		return nil, tooLarge(fmt.Sprintf("%d keys", len(keys)))
	}
	pairs, meta, err := c.List(ctx, prefix, how)
	if err != nil {
		return nil, err
	}
	if meta.Filtered {
		return nil, &problem.Error{Field: "prefix", What: "The token may not read all keys", Why: fmt.Sprintf("an ACL rule hides keys below %q", prefix),
			Next: "Allow the token to read all of them, or use a longer prefix."}
	}
	size := 0
	for _, pair := range pairs {
		size += len(pair.Value)
	}
	if size > MaxBytes {
		return nil, tooLarge(fmt.Sprintf("%d bytes", size))
	}
	return pairs, nil
}
