// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"context"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// cloudNotices returns the warnings that depend on the project's network and on the credentials. made is nil for a new cluster.
func (r *Resource) cloudNotices(ctx context.Context, want spec.Cluster, id string, made map[string]bool) []problem.Error {
	if want.Cloud == nil {
		return nil
	}
	p, err := r.open(want)
	at, ok := p.(*gce.Platform)
	if err != nil || !ok {
		return nil
	}
	var buckets []gce.Bucket
	own := want.Backup != nil && want.Backup.CredentialsFile != ""
	if want.Backup != nil {
		buckets = append(buckets, gce.Bucket{Field: "backup.destination", URL: want.Backup.Destination, Write: true, OwnCredentials: own})
	}
	if made == nil && want.RestoreFrom != "" {
		buckets = append(buckets, gce.Bucket{Field: "restore_from", URL: want.RestoreFrom, OwnCredentials: own})
	}
	return at.Notices(ctx, want.Platform(id, "", made), buckets)
}

// loginNotices returns the part of cloudNotices that also applies to a plan without changes.
func (r *Resource) loginNotices(ctx context.Context, want spec.Cluster, id string, made map[string]bool) []problem.Error {
	p, err := r.open(want)
	if at, ok := p.(*gce.Platform); err == nil && ok {
		return at.LoginNotices(ctx, want.Platform(id, "", made))
	}
	return nil
}
