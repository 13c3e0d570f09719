// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package consulagent

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/localstate"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/servicedef"
)

// The sample is what the tests register with Consul. testdata has the files and responses that Consul 1.21.4 made of it; run
// TestRoundTrip with -update to replace them.
const (
	nodeName     = "machine"
	sampleTarget = "127.0.0.1:8080"

	agentToken   = "a0000000-0000-4000-8000-000000000001"
	serviceToken = "a0000000-0000-4000-8000-000000000002"
	checkToken   = "a0000000-0000-4000-8000-000000000003"

	sampleConfigured = `{"name": "configured", "port": 81, "token": "` + serviceToken + `", "check": {"ttl": "1000h"}}`
	sampleService    = `{
		"ID": "web/1", "Name": "web", "Tags": ["a", "b"], "Address": "127.0.0.2", "Port": 80, "Meta": {"version": "1"},
		"TaggedAddresses": {"wan": {"Address": "127.0.0.3", "Port": 8000}}, "Weights": {"Passing": 7, "Warning": 0},
		"EnableTagOverride": true, "Locality": {"Region": "r", "Zone": "z"},
		"Checks": [
			{"CheckID": "ttl", "TTL": "1000h", "Notes": "a note", "DeregisterCriticalServiceAfter": "2h"},
			{"CheckID": "http", "HTTP": "http://127.0.0.1:8080/health", "Method": "POST", "Header": {"A": ["b"]}, "Body": "{}", "DisableRedirects": true,
				"TLSSkipVerify": true, "TLSServerName": "web", "Interval": "10000h", "Timeout": "3s", "Status": "passing", "OutputMaxSize": 100,
				"SuccessBeforePassing": 2, "FailuresBeforeWarning": 2, "FailuresBeforeCritical": 3},
			{"CheckID": "tcp", "TCP": "127.0.0.1:8080", "TCPUseTLS": true, "Interval": "10000h", "Status": "warning", "FailuresBeforeCritical": 2},
			{"CheckID": "udp", "UDP": "127.0.0.1:8080", "Interval": "10000h"},
			{"CheckID": "grpc", "GRPC": "127.0.0.1:8080/web", "GRPCUseTLS": true, "Interval": "10000h", "Status": "passing"},
			{"CheckID": "h2", "H2PING": "127.0.0.1:8080", "Interval": "10000h", "Status": "passing"},
			{"CheckID": "h2c", "H2PING": "127.0.0.1:8080", "H2PingUseTLS": false, "Interval": "10000h", "Status": "passing"},
			{"CheckID": "script", "Args": ["true", "x"], "Interval": "10000h", "Status": "passing"}
		]}`
	sampleResting = `{"Name": "resting", "SocketPath": "/run/resting", "Check": {"CheckID": "alias", "AliasService": "resting"}}`
	sampleCheck   = `{"ID": "own", "Name": "own", "ServiceID": "web/1", "TTL": "1000h", "Status": "passing"}`
	sampleOfNode  = `{"Name": "disk", "TTL": "1000h"}`

	// sampleState is the sample after its updates and maintenance.
	sampleState = "configured resting web/1 _node_maintenance=critical _service_maintenance:resting=critical alias=critical disk=warning " +
		"grpc=passing h2=passing h2c=passing http=passing own=passing script=passing service:configured=passing tcp=warning ttl=passing udp=critical"
)

// acceptingCatalog accepts every write, and lists nothing.
type acceptingCatalog struct{}

func (acceptingCatalog) Register(context.Context, api.CatalogRegistration, string) error { return nil }

func (acceptingCatalog) Deregister(context.Context, api.CatalogDeregistration, string) error {
	return nil
}

func (acceptingCatalog) Own(context.Context) (localstate.Listing, error) {
	return localstate.Listing{}, nil
}

// A node is a Mirror with its surroundings.
type node struct {
	*Mirror
	t        testing.TB
	services *localstate.Agent
	tokens   *acl.Config
	log      *bytes.Buffer
}

// newNode returns a passive node with the sample's configuration, unless edit changes it.
func newNode(t testing.TB, cfg Config, edit func(*localstate.Config)) *node {
	t.Helper()
	n := &node{t: t, tokens: &acl.Config{}, log: &bytes.Buffer{}}
	n.tokens.Start()
	local := localstate.Config{
		Node: nodeName, Catalog: acceptingCatalog{}, Logger: hclog.NewNullLogger(), Tokens: *n.tokens, Passive: true, Scripts: servicedef.ScriptsAll,
		Definitions: servicedef.Definitions{Services: []json.RawMessage{json.RawMessage(sampleConfigured)}},
		Probe:       func(context.Context, *servicedef.Check) (string, string) { return api.HealthPassing, "" },
	}
	if edit != nil {
		edit(&local)
	}
	var err error
	n.services, err = localstate.Open(local)
	must(t, err)
	t.Cleanup(func() {
		must(t, n.services.Close(context.Background()))
		n.wantNoSecret(n.log.String())
	})
	cfg.Services, cfg.Tokens = n.services, n.tokens
	cfg.Token = func() string { return n.tokens.Token(acl.TokenAgent) }
	cfg.Logger = hclog.New(&hclog.LoggerOptions{Output: n.log, Mutex: &sync.Mutex{}})
	n.Mirror = New(cfg)
	return n
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (n *node) entries() localstate.Entries {
	n.t.Helper()
	all, err := n.services.Entries(n.t.Context())
	must(n.t, err)
	return all
}

// state lists the services, and the checks with their statuses.
func (n *node) state() string {
	all := n.entries()
	words := slices.Sorted(maps.Keys(all.Services))
	for _, id := range slices.Sorted(maps.Keys(all.Checks)) {
		words = append(words, id+"="+all.Checks[id].Status)
	}
	return strings.Join(words, " ")
}

func (n *node) wantState(want string) {
	n.t.Helper()
	if got := n.state(); got != want {
		n.t.Errorf("the node has\n%s\nwant\n%s", got, want)
	}
}

func (n *node) wantNoSecret(text string) {
	n.t.Helper()
	if strings.Contains(text, agentToken[:20]) {
		n.t.Errorf("a secret is in %q", text)
	}
}

// wantProblem runs a round. The empty string stands for no problem.
func (n *node) wantProblem(part string) {
	n.t.Helper()
	_, err := n.Adopt(n.t.Context())
	if (err == nil) != (part == "") || !strings.Contains(fmt.Sprint(err), part) {
		n.t.Errorf("Adopt returned %v, want %q", err, part)
	}
	n.wantNoSecret(fmt.Sprint(err))
}

func (n *node) register(body, token string) {
	n.t.Helper()
	s, err := servicedef.ParseService([]byte(body))
	must(n.t, err)
	must(n.t, n.services.AddService(n.t.Context(), s, false, &localstate.Caller{Token: token}))
}

// without removes words from a state.
func without(state string, words ...string) string {
	return strings.Join(slices.DeleteFunc(strings.Fields(state), func(w string) bool { return slices.Contains(words, w) }), " ")
}
