// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package rotation

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
)

// The cluster has the server a and the client node web.
func TestClientNodes(t *testing.T) {
	const server = "a cas=ca1 key cert=ca1\n"
	for name, tc := range map[string]struct {
		nodes    string
		want     Want
		signed   bool // web has a client node certificate for the rotation ""
		rotation string
		steps    string
		err      error
	}{
		"new cluster":    {nodes: "a\nweb", steps: "make a, trust web, sign web"},
		"nothing to do":  {nodes: server + "web cas=ca1 cert=ca1", signed: true},
		"upgrade":        {nodes: server + "web cas=ca1 key cert=ca1", steps: "trust web, sign web"},
		"key is deleted": {nodes: server + "web cas=ca1 cert=ca1", steps: "sign web"},
		"new rotation":   {nodes: server + "web cas=ca1 cert=ca1", signed: true, rotation: "2", steps: "sign web"},
		"replaced":       {nodes: server + "web cas=ca1 cert=ca1", signed: true, want: Want{Replace: []string{"web2"}}, steps: "sign web"},
		"new CA": {nodes: server + "web cas=ca1 cert=ca1", signed: true, want: Want{CARotation: "2"},
			steps: "make a, trust web, issue a, sign web, forget a, forget web"},
		"added while a server is down": {nodes: server + "web", want: Want{Silent: []string{"b"}}, steps: "trust web, sign web"},
		"its own CA is not adopted":    {nodes: server + "web cas=ca2,ca1 key cert=ca2", steps: "trust web, sign web, forget web"},
		"all servers are lost":         {nodes: "a\nweb cas=ca1 cert=ca1", signed: true, steps: "make a, trust web, sign web, forget web"},
		"no server responds":           {nodes: "web cas=ca1 key cert=ca1", err: ErrNoKey},
	} {
		t.Run(name, func(t *testing.T) {
			nodes := map[string]agentapi.PKI{}
			for name, n := range parseNodes(t, tc.nodes).nodes {
				if name == "web" && tc.signed {
					n.pki.Certificate.ClientNode = true
				}
				nodes[name] = n.pki
			}
			tc.want.Cluster, tc.want.Clients = cluster, map[string]ClientNode{"web": {Rotation: tc.rotation}}
			steps, err := Plan(nodes, tc.want)
			var got []string
			for _, s := range steps {
				got = append(got, fmt.Sprint(s.Do, " ", s.Node))
			}
			if got := strings.Join(got, ", "); got != tc.steps || !errors.Is(err, tc.err) {
				t.Errorf("got %q, %v; want %q, %v", got, err, tc.steps, tc.err)
			}
		})
	}
}
