// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package authority

import (
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

func TestSigners(t *testing.T) {
	node := func(key bool, cas ...string) observe.Node {
		p := &agentapi.PKI{CAKey: key}
		for _, ca := range cas {
			p.CAs = append(p.CAs, agentapi.Certificate{Fingerprint: ca})
		}
		return observe.Node{Status: agentapi.Status{Spec: &agentapi.Spec{TLS: &agentapi.TLS{}}, PKI: p}}
	}
	down, external := observe.Node{Err: problem.ErrAgentUnreachable}, node(false, "theirs")
	external.Status.PKI.External = true
	for name, tc := range map[string]struct {
		a, b                          observe.Node
		trusted, signers, ca, refusal string
	}{
		"stable":                 {node(true, "1"), node(true, "1"), "a", "a b", "1", ""},
		"a server is down":       {down, node(true, "1"), "b", "b", "1", ""},
		"a rotation has started": {node(true, "2", "1"), node(true, "1"), "a", "b", "1", ""},
		"a rotation is held":     {node(true, "2", "1"), node(true, "2", "1"), "a", "a b", "2", ""},
		"a rotation is ending":   {node(true, "2"), node(true, "2", "1"), "b", "a b", "2", ""},
		"a client node lags":     {node(true, "2", "1"), node(false, "1"), "a", "", "", "rotation is incomplete"},
		"only a client node":     {down, node(false, "1"), "b", "", "", "no server with the CA key"},
		"an external CA":         {external, external, "", "", "", "external CA"},
		"no TLS":                 {observe.Node{Status: agentapi.Status{Spec: &agentapi.Spec{}}}, down, "", "", "", "does not use TLS"},
	} {
		nodes := observe.Nodes{"a": tc.a, "b": tc.b}
		if got, _ := Trusted(nodes); got != tc.trusted {
			t.Errorf("%s: the CAs are those of %q, want %q", name, got, tc.trusted)
		}
		signers, ca, err := Signers(nodes)
		if strings.Join(signers, " ") != tc.signers || ca.Fingerprint != tc.ca || (err == nil) != (tc.refusal == "") {
			t.Errorf("%s: %v sign with %q: %v", name, signers, ca.Fingerprint, err)
		}
		if err != nil && (!strings.Contains(err.Error(), tc.refusal) || problem.Of(err).Next == "") {
			t.Errorf("%s: got %v, want %q and a remedy", name, err, tc.refusal)
		}
	}
}
