// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && programs

package startup

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

const (
	gossipKey = "cg8StVXbQJ0gPvMd9o7yrg=="
	// A command is repeated, because a loaded machine may cause an election or a transient finding at any time.
	commandInterval, commandPatience = time.Second, 40 * time.Second
)

// A changedCluster has four servers and a client node. One server is not what it was at the bootstrap.
type changedCluster struct {
	*site
	subject *machine   // that server
	others  []*machine // the first of them leads
	client  *machine
	former  string // the address that the subject or its predecessor had
}

// changes end the subject, and prepare the machine that starts at another address in its place.
var changes = map[string]func(c *changedCluster){
	"moved": func(c *changedCluster) { c.subject.stop() },
	"replaced": func(c *changedCluster) {
		c.subject.process.Kill()
		c.subject.dir += "-new"
		c.subject.config["node_name"] = "successor"
	},
	"replaced under its name": func(c *changedCluster) {
		c.subject.process.Kill()
		c.subject.dir += "-new"
	},
}

func (m *machine) name() string { return fmt.Sprint(m.config["node_name"]) }

func (s *site) startChanged(change func(*changedCluster)) *changedCluster {
	c := &changedCluster{
		site: s, others: []*machine{s.server(1, 4), s.server(2, 4), s.server(3, 4)}, subject: s.server(4, 4),
		client: s.machine(5, map[string]any{"node_name": "x"}),
	}
	all := append(c.servers(), c.client)
	for _, m := range all {
		m.config["retry_join"], m.config["encrypt"] = addressesOf(c.others...), gossipKey
		m.config["autopilot"] = map[string]any{"server_stabilization_time": "1s"}
	}
	launchAll(all...)
	for _, m := range all {
		m.eventually("PUT /v1/kv/k v", "true")
	}
	c.awaitSettled()
	c.former = c.subject.address + ":"
	change(c)
	c.subject.address = s.ip(14)
	c.subject.start()
	c.awaitSettled()
	if !c.others[0].leads() {
		c.others[0].says("operator raft transfer-leader -id " + c.others[0].name())
	}
	return c
}

func (c *changedCluster) servers() []*machine { return append(slices.Clone(c.others), c.subject) }

// awaitSettled waits until the servers are the voters, and every node has the subject's address.
func (c *changedCluster) awaitSettled() {
	c.t.Helper()
	var names []string
	for _, m := range c.servers() {
		names = append(names, m.name())
	}
	for _, m := range append(c.servers(), c.client) {
		m.eventually("GET /v1/agent/members", fmt.Sprintf(`"Name":%q,"Addr":%q`, c.subject.name(), c.subject.address))
		m.eventually("GET /v1/operator/autopilot/health", c.subject.serverAddress())
		m.awaitVoters(names...)
	}
}

// leads reports whether the node is the leader.
func (m *machine) leads() bool {
	var leader string
	return m.read("/v1/status/leader", &leader) == nil && leader == m.serverAddress()
}

// forgets waits until raft's configuration lacks a server.
func (m *machine) forgets(server *machine) {
	m.t.Helper()
	m.await("the removal", func() error {
		var config api.RaftConfiguration
		err := m.read("/v1/operator/raft/configuration", &config)
		if err == nil && slices.ContainsFunc(config.Servers, func(s api.RaftServer) bool { return s.Node == server.name() }) {
			err = fmt.Errorf("the servers are %v", config.Servers)
		}
		return err
	})
}

// absent is a path at which there is no host agent, so that no command uses that of the machine.
func (s *site) absent() string { return filepath.Join(s.dir, "no-agent") }

// A running is a command line that has been started.
type running struct {
	output string // the name of the file
	done   chan error
}

func (r *running) text() string {
	b, _ := os.ReadFile(r.output) // it exists
	return string(b)
}

// begin starts a command line, whose words are separated by spaces, against the node. It is killed when ctx is done.
func (m *machine) begin(ctx context.Context, line string) *running {
	m.t.Helper()
	out, err := os.CreateTemp(m.site.dir, "output")
	if err != nil {
		m.t.Fatal(err)
	}
	defer out.Close()
	cmd := program("holdfast", "", strings.Fields(line)...)
	cmd.Env, cmd.Stdout, cmd.Stderr = []string{"HOLDFAST_HTTP_ADDR=" + m.address + ":" + httpPort}, out, out
	if err := cmd.Start(); err != nil {
		m.t.Fatal(err)
	}
	context.AfterFunc(ctx, func() { _ = cmd.Process.Kill() }) // it may have exited
	r := &running{out.Name(), make(chan error, 1)}
	go func() { r.done <- cmd.Wait() }()
	return r
}

// says repeats a command line until it succeeds with all the texts, and returns its output.
func (m *machine) says(line string, texts ...string) (output string) {
	m.t.Helper()
	err := wait.Retry(commandInterval, commandPatience, func() error {
		r := m.begin(m.t.Context(), line)
		err := <-r.done
		output = r.text()
		if i := slices.IndexFunc(texts, func(text string) bool { return !strings.Contains(output, text) }); err == nil && i >= 0 {
			err = fmt.Errorf("the output lacks %q", texts[i])
		}
		return err
	})
	if err != nil {
		m.t.Errorf("holdfast %s at %s: %v\n%s", line, m.name(), err, output)
	}
	return output
}

// refuses checks that a command line fails with a text.
func (m *machine) refuses(line, text string) {
	m.t.Helper()
	r := m.begin(m.t.Context(), line)
	if err := <-r.done; err == nil || !strings.Contains(r.text(), text) {
		m.t.Errorf("holdfast %s at %s: %v, want a failure with %q\n%s", line, m.name(), err, text, r.text())
	}
}

// allSay runs a command line through the subject, another server and the client node. None may show the former address.
func (c *changedCluster) allSay(line string, texts ...string) {
	c.t.Helper()
	for _, m := range []*machine{c.subject, c.others[1], c.client} {
		if output := m.says(line, texts...); strings.Contains(output, c.former) {
			c.t.Errorf("holdfast %s at %s shows the former address %s\n%s", line, m.name(), c.former, output)
		}
	}
}
