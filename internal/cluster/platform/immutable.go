// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package platform

// ImmutableError is the cause of a refusal to change the size, type or location of an existing machine or disk. No other
// part of the configuration can make such a change possible.
type ImmutableError string

func (e ImmutableError) Error() string { return string(e) }
