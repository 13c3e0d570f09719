// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package keys implements the commands that read and write keys: kv get, kv put, kv delete and txn.
package keys

import "github.com/holdfastdb/terraform-provider-holdfast/internal/command"

// Commands returns the commands of this package.
func Commands() command.Set {
	return command.Set{
		"kv":        {Synopsis: "Read and write keys", Help: kvHelp},
		"kv delete": kvDeleteCommand,
		"kv get":    kvGetCommand,
		"kv put":    kvPutCommand,
		"txn":       txnCommand,
	}
}
