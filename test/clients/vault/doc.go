// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package vault tests Vault's Consul storage backend against a Holdfast cluster. It is a separate module because that
// backend has many dependencies, some at different versions than the engine uses.
package vault
