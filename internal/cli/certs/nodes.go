// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package certs

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"net"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/rotation"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/units"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/subprocess"
)

// agentsHelp explains how the tls subcommands select nodes.
const agentsHelp = `Specify how to reach the agent of each node: -agent SOCKET on this machine, -ssh [NAME=]DEST through
ssh (requires sudo without a password), or -connect COMMAND for any program whose input and output
are connected to the agent's socket. A node that has a spec reports its own name. The default is the
agent of this machine.`

// agentFlags holds the flags that select agents.
type agentFlags struct{ sockets, ssh, commands command.Strings }

func (f *agentFlags) define(flags *flag.FlagSet) {
	flags.Var(&f.sockets, "agent", "`socket` of an agent on this machine (default "+units.DefaultSocket+"); may be repeated")
	flags.Var(&f.ssh, "ssh", "SSH destination of a node, `[NAME=]DEST`; may be repeated or comma-separated")
	flags.Var(&f.commands, "connect", "`command` that connects to an agent's socket; may be repeated")
}

// agentEndpoint describes how to connect to one agent.
type agentEndpoint struct {
	name   string // from the flag; if empty, the agent's reported name is used
	where  string // for messages
	client *agentapi.Client
}

func (f *agentFlags) list() ([]agentEndpoint, error) {
	var list []agentEndpoint
	sockets := f.sockets
	if len(f.sockets)+len(f.ssh)+len(f.commands) == 0 {
		sockets = command.Strings{units.DefaultSocket}
	}
	for _, s := range sockets {
		list = append(list, agentEndpoint{where: s, client: agentapi.NewClient(s)})
	}
	for _, given := range f.ssh {
		for d := range strings.SplitSeq(given, ",") {
			name, dest, ok := strings.Cut(strings.TrimSpace(d), "=")
			if !ok {
				name, dest = "", name
			}
			if dest == "" || strings.HasPrefix(dest, "-") || ok && (name == "" || strings.HasPrefix(name, "-")) { // ssh would take it for an option
				return nil, command.Usage("-ssh %s: expected NAME=user@host or user@host", d)
			}
			list = append(list, commandEndpoint(name, dest, "ssh", "-o", "BatchMode=yes", dest, "sudo -n holdfast agent connect "+units.DefaultSocket))
		}
	}
	for _, c := range f.commands {
		list = append(list, commandEndpoint("", c, subprocess.Shell(c)...))
	}
	return list, nil
}

func commandEndpoint(name, where string, command ...string) agentEndpoint {
	return agentEndpoint{name: name, where: where, client: agentapi.NewClientWithDialer(func(context.Context) (net.Conn, error) {
		return dialCommand(command)
	})}
}

// clusterNodes describes a cluster as reported by the specified agents.
type clusterNodes struct {
	cluster     agentapi.Cluster
	agents      map[string]rotation.Agent
	clients     map[string]rotation.ClientNode
	unreachable error    // errors of named agents that did not respond
	missing     []string // nodes in the specs that were not specified
	withoutTLS  []string // nodes whose spec has no TLS
}

// queryAgents queries the status of all agents concurrently, and checks that they are distinct nodes of one cluster. An agent
// may be unreachable only if its flag includes its name.
func queryAgents(ctx context.Context, list []agentEndpoint) (*clusterNodes, error) {
	ctx, cancel := context.WithTimeout(ctx, command.CallTimeout)
	defer cancel()
	answers, errs := make([]agentapi.Status, len(list)), make([]error, len(list))
	var wg sync.WaitGroup
	for i := range list {
		wg.Go(func() { answers[i], errs[i] = list[i].client.Status(ctx) })
	}
	wg.Wait()
	c := &clusterNodes{agents: map[string]rotation.Agent{}}
	where := map[string]string{}
	nodes := map[string]bool{} // names of all nodes in the specs
	for i, r := range list {
		st, err := answers[i], errs[i]
		if err != nil && (r.name == "" || !errors.Is(err, problem.ErrAgentUnreachable)) {
			return nil, fmt.Errorf("%s: %w", r.where, err)
		}
		name := cmp.Or(r.name, st.Node)
		switch {
		case err != nil:
			c.unreachable = errors.Join(c.unreachable, fmt.Errorf("%s: %w", name, err))
		case st.Spec == nil:
			return nil, command.Refuse(fmt.Sprintf("the agent at %s has no spec", r.where), "Send it one first: terraform apply, or PUT /v1/spec.")
		case r.name != "" && r.name != st.Node:
			return nil, command.Refuse(fmt.Sprintf("%s was specified as %q, but is %q", r.where, r.name, st.Node), "Correct -ssh, or omit the name.")
		case c.cluster.ID != "" && c.cluster.ID != st.Spec.Cluster.ID:
			return nil, command.Refuse(fmt.Sprintf("%s belongs to cluster %s, but other nodes belong to %s", r.where, st.Spec.Cluster.ID, c.cluster.ID), "Specify nodes of a single cluster.")
		}
		if was, ok := where[name]; ok {
			return nil, command.Refuse(fmt.Sprintf("node %q is specified twice: %s and %s", name, was, r.where), "Specify each node once.")
		}
		where[name], c.agents[name] = r.where, r.client
		if st.Spec == nil {
			continue
		}
		c.cluster = st.Spec.Cluster
		if st.Spec.TLS == nil {
			c.withoutTLS = append(c.withoutTLS, name)
		}
		for _, s := range st.Spec.Servers {
			nodes[s.Name] = true
		}
		for _, n := range st.Spec.Clients {
			nodes[n.Name] = true
		}
	}
	for _, s := range slices.Sorted(maps.Keys(nodes)) {
		if _, ok := c.agents[s]; !ok {
			c.missing = append(c.missing, s)
		}
	}
	if c.cluster.ID == "" {
		return nil, c.unreachable
	}
	var err error
	c.clients, err = clientNodes(answers)
	return c, err
}

// clientNodes returns the client nodes as the servers' specs describe them. It fails if specs disagree about a node's
// role, so that a client node cannot obtain the CA key by reporting that it is a server.
func clientNodes(all []agentapi.Status) (map[string]rotation.ClientNode, error) {
	clients, roles := map[string]rotation.ClientNode{}, map[string]bool{}
	all = slices.DeleteFunc(slices.Clone(all), func(st agentapi.Status) bool { return st.Spec == nil })
	for _, st := range all {
		for _, n := range st.Spec.Clients {
			roles[n.Name] = true
		}
	}
	for _, st := range all {
		if i := slices.IndexFunc(st.Spec.Servers, func(s agentapi.Server) bool { return roles[s.Name] }); i >= 0 {
			return nil, command.Refuse(fmt.Sprintf("%s is a server in the spec of %s, and a client node in another", st.Spec.Servers[i].Name, st.Node), "Apply the cluster first.")
		}
		for _, n := range st.Spec.Clients {
			if _, known := clients[n.Name]; st.Spec.TLS != nil && (!known || !roles[st.Node]) {
				host, _, _ := net.SplitHostPort(n.Address) // the agent has validated it
				clients[n.Name] = rotation.ClientNode{Hosts: st.Spec.TLS.CertificateHosts(n.Name, host), Rotation: st.Spec.TLS.Rotation}
			}
		}
	}
	return clients, nil
}

// commandConn is a net.Conn over the standard input and output of a child process.
type commandConn struct {
	io.Reader
	io.Writer

	cmd    *exec.Cmd
	group  *subprocess.Group
	name   string
	stderr *tail
	got    atomic.Bool // at least one byte was read
	wait   sync.Once
	reaped chan struct{} // closed once the process is reaped, after which its PID may be reused
}

// exitGracePeriod is how long a process may take to exit after closing its output. Its standard error is complete only once
// it has exited.
const exitGracePeriod = 2 * time.Second

// dialCommand starts a process that serves as one connection. Closing the connection kills the process.
func dialCommand(command []string) (net.Conn, error) {
	cmd := exec.Command(command[0], command[1:]...)
	c := &commandConn{cmd: cmd, name: command[0], stderr: &tail{}, reaped: make(chan struct{})}
	cmd.Stderr = c.stderr
	in, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	c.group, err = subprocess.Start(cmd)
	if err != nil {
		return nil, err
	}
	c.Writer, c.Reader = in, out
	return c, nil
}

// Read implements net.Conn. If the process exits without a response, the error includes its standard error.
func (c *commandConn) Read(b []byte) (int, error) {
	n, err := c.Reader.Read(b)
	if n > 0 {
		c.got.Store(true)
	}
	if err != nil && !c.got.Load() {
		timer := time.AfterFunc(exitGracePeriod, c.kill)
		c.reap()
		timer.Stop()
		return n, c.exitError(err)
	}
	return n, err
}

// Write implements net.Conn. A writer may notice the exit of the process before the reader does, so Write waits for the
// reader to reap the process and returns the same error as Read.
func (c *commandConn) Write(b []byte) (int, error) {
	n, err := c.Writer.Write(b)
	if err != nil && !c.got.Load() {
		select {
		case <-c.reaped:
			return n, c.exitError(err)
		case <-time.After(2 * exitGracePeriod): // no concurrent Read
		}
	}
	return n, err
}

func (c *commandConn) exitError(err error) error {
	said := strings.TrimSpace(c.stderr.String())
	return fmt.Errorf("%s exited without a response: %s", c.name, cmp.Or(said, err.Error()))
}

// Close implements net.Conn.
func (c *commandConn) Close() error {
	c.kill()
	c.reap()
	return nil
}

func (c *commandConn) kill() {
	select {
	case <-c.reaped:
	default:
		_ = c.group.Kill() // it may have already exited
	}
}

// reap waits until the process has exited and its standard error is fully read. Call it only when its output is no
// longer needed.
func (c *commandConn) reap() {
	c.wait.Do(func() {
		_ = c.cmd.Wait() // the exit status is irrelevant
		c.group.Close()
		close(c.reaped)
	})
}

// The remaining methods of net.Conn are stubs. A pipe has no address, and a request that times out closes the
// connection, so deadlines are not needed.
func (c *commandConn) LocalAddr() net.Addr              { return &net.UnixAddr{Name: c.name, Net: "unix"} }
func (c *commandConn) RemoteAddr() net.Addr             { return c.LocalAddr() }
func (c *commandConn) SetDeadline(time.Time) error      { return os.ErrNoDeadline }
func (c *commandConn) SetReadDeadline(time.Time) error  { return os.ErrNoDeadline }
func (c *commandConn) SetWriteDeadline(time.Time) error { return os.ErrNoDeadline }

// tail is a writer that keeps only the most recently written bytes. It is safe for concurrent use.
type tail struct {
	mu struct {
		sync.Mutex
		b bytes.Buffer
	}
}

// tailSize is the number of bytes that a tail keeps.
const tailSize = 2 << 10

func (t *tail) Write(p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.b.Write(p)
	if over := t.mu.b.Len() - tailSize; over > 0 {
		t.mu.b.Next(over)
	}
	return len(p), nil
}

func (t *tail) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.mu.b.String()
}
