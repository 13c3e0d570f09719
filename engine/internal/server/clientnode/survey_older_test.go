// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package clientnode

import (
	"context"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/belonging"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/build"
)

func TestSurveyRefusesOlderServers(t *testing.T) {
	older, current := (build.Previous - 1).String(), build.Current.String()
	for name, tc := range map[string]struct {
		server  api.NodeStores
		own     string
		refused bool
	}{
		"an older release":                 {api.NodeStores{Version: older}, current, true},
		"the previous release":             {api.NodeStores{Version: build.Previous.String() + "-dev"}, current, false},
		"an unknown version":               {api.NodeStores{Version: "test"}, current, false},
		"a builder's numbers on both":      {api.NodeStores{Version: older}, older, false},
		"a builder's number on the server": {api.NodeStores{Version: older, Datacenter: "dc1"}, current, false},
	} {
		self := &belonging.Node{Former: belonging.Former{ID: "1"}}
		found, err := survey(t.Context(), []string{"a"}, self, func(_ context.Context, address string) (belonging.Response, error) {
			return belonging.Response{Server: contract.Server{Address: address}, ClusterID: "1", TooOld: isTooOld(&tc.server, tc.own)}, nil
		})
		if err != nil || (found.Evidence == belonging.None) != tc.refused || strings.Contains(found.Why, "upgrade") != tc.refused {
			t.Errorf("%s: %+v, %v", name, found.Verdict, err)
		}
	}
}
