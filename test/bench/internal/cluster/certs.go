// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"context"
	"crypto/tls"
	"path/filepath"

	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/harness"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/netns"
)

const clusterID = "0b0e4c1e-6d9b-4a52-9d0c-6b1f0c6e7a10"

// Certs are the certificates that all systems use.
type Certs struct {
	dirs   [Size]string // each with ca.crt, node.crt and node.key
	client *tls.Config
}

// IssueCerts creates the certificates below dir with the holdfast binary.
func IssueCerts(ctx context.Context, holdfast, dir string) (certs Certs, err error) {
	ca := harness.CA{Holdfast: harness.Holdfast{holdfast}, Dir: filepath.Join(dir, "certs")}
	if err := ca.Create(ctx, clusterID); err != nil {
		return certs, err
	}
	for i := range Size {
		certs.dirs[i] = filepath.Join(dir, "certs-"+Name(i))
		if err := ca.IssueNode(ctx, harness.Node{Name: Name(i), Host: netns.Addr(i).String()}, certs.dirs[i]); err != nil {
			return certs, err
		}
	}
	certs.client, err = ca.IssueClient(ctx, "root")
	return certs, err
}
