// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package discovery

import (
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/quorum"
)

// Two beginnings are two clusters, though they have one CA and one name: else a server of the first that comes back would be
// heard by the second.
func TestEachBeginningHasItsID(t *testing.T) {
	g := &gatherer{cfg: &Options{Cluster: "orders", Logger: hclog.NewNullLogger()}}
	begin := func(word string) Founding {
		return g.found([]string{"a/" + word}, []quorum.Founder{{Name: "a", Address: "10.0.0.1:8300", Word: word}})
	}
	first, second := begin("1"), begin("2")
	if first.ClusterID == second.ClusterID || first.ClusterID == "" || len(first.Servers) != 1 {
		t.Errorf("%+v and %+v", first, second)
	}
}
