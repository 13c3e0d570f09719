// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"net/http"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
)

// A follower with a slow disk applies a write later than it receives the leader's reply to that write.
func TestServerRefusesTokenWhoseDeletionItConfirmed(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{ID: clusterID, Configure: withACLBlock(node.ACLConfig{InitialManagementToken: "root"})})
		name := c.Follower("default")
		follower := c.Node(name)
		accessor := c.createServiceToken(follower, appToken, "web")
		const read = "GET /v1/catalog/services?stale&token=" + appToken
		c.expectResponse(follower, read, "", http.StatusOK, "")
		c.Data(name).Slow(100 * time.Millisecond)
		c.expectResponse(follower, "DELETE /v1/acl/token/"+accessor+asRoot, "", http.StatusOK, "true")
		c.expectResponse(follower, read, "", http.StatusForbidden, "")
	})
}
