// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package observe

import (
	"slices"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

func TestExpiredCertificate(t *testing.T) {
	running := agentapi.Engine{State: agentapi.EngineRunning, Stores: &api.NodeStores{
		Problems: []api.Problem{{Kind: string(health.Certificate), What: "expired", Next: "Use holdfast cert", Failing: true}}}}
	for name, tc := range map[string]struct {
		externalCA string
		engine     agentapi.Engine
		remedy     string
	}{
		"the cluster's own CA":    {"", running, "Use holdfast cert."},
		"an external CA":          {"sha256:1", running, renewExternal},
		"the engine cannot start": {"sha256:1", agentapi.Engine{State: agentapi.EngineFailed}, renewExternal},
	} {
		nodes := Nodes{"a": {Name: "a", Status: agentapi.Status{
			Spec:   &agentapi.Spec{Servers: []agentapi.Server{{Name: "a", Voter: true}}, TLS: &agentapi.TLS{ExternalCA: tc.externalCA}},
			PKI:    &agentapi.PKI{Certificate: &agentapi.Certificate{NotAfter: time.Now().Add(-time.Hour)}},
			Engine: tc.engine,
		}}}
		found := slices.DeleteFunc(nodes.Health().Findings, func(f health.Finding) bool { return f.Kind != health.Certificate })
		if len(found) != 1 || found[0].Severity != health.Critical || found[0].Remedy != tc.remedy {
			t.Errorf("%s: %+v", name, found)
		}
	}
}

func TestExternalCAKeepsTheRemedyOfAClient(t *testing.T) {
	client := api.Problem{Kind: string(health.ClientCertificate), What: "expiring", Next: "Renew the client's"}
	nodes := Nodes{"a": {Name: "a", Status: agentapi.Status{
		Spec:   &agentapi.Spec{Servers: []agentapi.Server{{Name: "a", Voter: true}}, TLS: &agentapi.TLS{ExternalCA: "sha256:1"}},
		Engine: agentapi.Engine{State: agentapi.EngineRunning, Stores: &api.NodeStores{Problems: []api.Problem{client}}},
	}}}
	found := slices.DeleteFunc(nodes.Health().Findings, func(f health.Finding) bool { return f.Summary != client.What })
	if len(found) != 1 || found[0].Remedy != client.Next+"." {
		t.Errorf("the findings are %+v", found)
	}
}
