// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package drivers opens the destination that a configuration names: a bucket in S3 or Google Cloud Storage, or a directory.
// It links the clouds' SDKs, so only the wiring of a node imports it.
package drivers

import (
	"context"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/backup/destination"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
)

// Open returns the store that b describes, using the machine's current credentials.
func Open(ctx context.Context, b options.Backup) (destination.Store, error) {
	d, refused := options.ParseDestination(b.Destination)
	if refused != nil {
		return nil, refused
	}
	switch d.Kind {
	case options.S3:
		return openS3(ctx, d, b.CredentialsFile)
	case options.GS:
		return openGS(ctx, d, b.CredentialsFile)
	default:
		return destination.Directory(d.Path), nil
	}
}
