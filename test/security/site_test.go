// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package security

import (
	"crypto/tls"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/harness"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/netns"
)

var agentEnv = []string{"CHECKPOINT_DISABLE=1"}

// A site is the machines on which one program runs one cell.
type site struct {
	t             *testing.T
	name, program string
	cell          Cell
	certs         certificates
	// reportsFindings means that the program has Holdfast's status.
	reportsFindings bool
	// expected selects the attempts, besides those of the controls, that are repeated if they fail.
	expected func(Attempt) bool
	// looksAgain means that flawed nodes get a second chance, after their backoffs.
	looksAgain bool

	dir     string // has a directory and a log for each node
	callers map[Flaw]*tls.Config
	network *netns.Network // the callers of other machines use the last host
	agents  []*agent       // in the order of their hosts; the first one has bootstrapped the cluster
	record  Record
}

// An agent is the process of a node.
type agent struct {
	Node
	*harness.Process
	host *netns.Host
	dir  string
}

func newSite(t *testing.T, name, program string, c Cell, certs certificates) *site {
	t.Helper()
	s := &site{t: t, name: name, program: program, cell: c, certs: certs, dir: t.TempDir()}
	s.expected = func(Attempt) bool { return false }
	s.record.Outcomes = map[Attempt]Outcome{}
	s.callers = map[Flaw]*tls.Config{}
	for _, flaw := range []Flaw{Proper, NoCertificate, OtherCA} {
		s.callers[flaw] = certs.caller(flaw)
	}
	hosts := 2 // the first server, and the callers
	for _, role := range []Role{Server, ClientNode} {
		hosts += len(c.Controls(role)) + len(c.FlawedNodes(role))
	}
	var err error
	s.network, err = netns.New(hosts)
	s.check(err)
	return s
}

func (s *site) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatalf("%s: %v", s.name, err)
	}
}

func (s *site) close() {
	for _, a := range s.agents {
		a.Kill()
	}
	s.network.Close()
}

func (s *site) first() *agent { return s.agents[0] }

// start writes a node's files, and starts it on the next machine.
func (s *site) start(p Party) *agent {
	s.t.Helper()
	a := &agent{host: s.network.Hosts[len(s.agents)]}
	a.Node = Node{Party: p, Name: fmt.Sprint("n", len(s.agents)), Address: a.host.Addr.String()}
	if len(s.agents) > 0 {
		a.Join = s.first().Address
	}
	a.dir = filepath.Join(s.dir, a.Name)
	s.check(s.certs.write(s.cell, a.Node, a.dir))
	s.check(harness.WriteConfig(filepath.Join(a.dir, "consul.json"), s.cell.Config(a.Node)))
	options := harness.Options{Log: a.dir + ".log", Dir: a.dir, Env: agentEnv, Enter: a.host.Do}
	var err error
	a.Process, err = harness.Start([]string{s.program, "agent", "-config-file", "consul.json"}, options)
	s.check(err)
	s.agents = append(s.agents, a)
	return a
}

// agentOf returns the node that makes an attempt, or that a caller addresses.
func (s *site) agentOf(p Party) *agent {
	if p.Route.To == Server {
		return s.first()
	}
	if p.Role == Caller {
		p = Party{Role: ClientNode, Flaw: Proper}
	}
	for _, a := range s.agents[1:] {
		if a.Party == p {
			return a
		}
	}
	panic(fmt.Sprint(p, " was not started"))
}

// keepLogs writes the configurations and logs of all nodes to a file among the test's artifacts.
func (s *site) keepLogs() {
	s.t.Helper()
	var text strings.Builder
	for _, a := range s.agents {
		config, err := os.ReadFile(filepath.Join(a.dir, "consul.json"))
		s.check(err)
		fmt.Fprintf(&text, "=== %s, %s\n%s\n%s\n", a.Name, a.Party, config, a.Output())
	}
	file := filepath.Join(s.t.ArtifactDir(), strings.ToLower(fmt.Sprintf("security-%s-%s.log", s.cell, s.name)))
	s.check(os.WriteFile(file, []byte(text.String()), 0o600))
	s.t.Logf("the logs of %s are in %s", s.name, file)
}
