// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package run

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agent"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/rotation"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/clustertest"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

// realAgents is a platform of real agents that have no spec, and so no engine.
type realAgents struct {
	platform.Platform
	clients map[string]*agentapi.Client
}

type realAgent struct {
	platform.Communicator
	client *agentapi.Client
}

func (p realAgents) Node(name string) platform.Communicator {
	return realAgent{client: p.clients[name]}
}
func (a realAgent) Agent() *agentapi.Client { return a.client }

func startAgents(t *testing.T, names []string) realAgents {
	p := realAgents{clients: map[string]*agentapi.Client{}}
	for _, name := range names {
		dir, ended := filepath.Join(t.TempDir(), name), make(chan error, 1)
		ctx, stop := context.WithCancel(context.Background())
		go func() {
			ended <- agent.Run(ctx, agent.Options{Dir: dir, Binary: os.Args[0], Logger: hclog.NewNullLogger()})
		}()
		t.Cleanup(func() {
			stop()
			if err := <-ended; err != nil {
				t.Error(err)
			}
		})
		p.clients[name] = agentapi.NewClient(filepath.Join(dir, agent.SocketName))
		wait.Within(t, time.Minute, "the agent responds", func() bool { _, err := p.clients[name].Status(ctx); return err == nil })
	}
	return p
}

// An apply deletes the CA key from a client node, and advises a rotation only if that node had the key.
func TestCertify(t *testing.T) {
	d := clustertest.OnMachines()
	p := startAgents(t, d.Names())
	certify := func() *Apply {
		t.Helper()
		w := &Apply{Platform: p, ID: "6f2d1c9e-7a53-4c1e-9a55-0f5b3d1c2e4f", Want: d, made: clustertest.Machines(d), Step: t.Logf}
		if err := w.certify(t.Context()); err != nil {
			t.Fatal(err)
		}
		return w
	}
	delete(d.Nodes, "c")
	certify() // b gets the key, as a client node did in 0.1.1
	d.Nodes["b"], d.Nodes["c"] = spec.Node{Client: true}, spec.Node{Client: true}
	w := certify()
	if len(w.Notices) != 1 || !strings.Contains(w.Notices[0].Why, "CA key from b.") {
		t.Errorf("notices: %+v", w.Notices)
	}
	for _, name := range []string{"b", "c"} {
		got, err := p.clients[name].PKI(t.Context())
		if err != nil || got.CAKey || !got.Certificate.ClientNode || !slices.Contains(got.Certificate.Hosts, w.made[name].Address) {
			t.Errorf("%s: %+v, %v", name, got, err)
		}
	}
	d.CARotation = "2"
	if w := certify(); len(w.Notices) > 0 {
		t.Errorf("notices after the rotation: %+v", w.Notices)
	}
}

// Node c is about to be stopped, in a cluster with an external CA.
func TestCertifyBeforeStop(t *testing.T) {
	for name, tc := range map[string]struct {
		silent, leaves, newCA, replaces, newMachine bool
		want                                        error
	}{
		"replace it without an agent":         {silent: true, replaces: true},
		"replace it while a node leaves":      {leaves: true, replaces: true},
		"new CA, stop it without an agent":    {newCA: true, silent: true},
		"new CA, another machine is new":      {newCA: true, silent: true, newMachine: true, want: rotation.ErrSilent},
		"new CA, stop it while a node leaves": {newCA: true, leaves: true},
		"new CA, replace it without an agent": {newCA: true, silent: true, replaces: true, want: rotation.ErrSilent},
		"new CA, replace it while one leaves": {newCA: true, leaves: true, replaces: true, want: rotation.ErrSilent},
	} {
		t.Run(name, func(t *testing.T) {
			p := &clustertest.Platform{Agents: map[string]*clustertest.Agent{"a": {OtherCAs: tc.newCA}, "b": {}, "c": {}}}
			w := &Apply{Platform: p, Want: clustertest.OnMachines(), Step: t.Logf}
			w.Want.TLS = &agentapi.TLS{ExternalCA: spec.ExternalCA("a CA")}
			for node, a := range p.Agents {
				if node != "b" || !tc.newMachine {
					a.State.Spec = &agentapi.Spec{}
				}
			}
			if tc.silent {
				delete(p.Agents, "c")
				w.members.silent = []string{"c"}
			}
			if tc.leaves {
				w.Plan = plan.Operations{plan.Leaves("d", false)}
			}
			p.Serve(t)
			err := w.certifyBefore(t.Context(), platform.Stop{Node: "c", Replaces: tc.replaces})
			if !errors.Is(err, tc.want) || p.Agents["b"].Certified == tc.newCA {
				t.Errorf("got %v, want %v; b is certified: %t", err, tc.want, p.Agents["b"].Certified)
			}
		})
	}
}
