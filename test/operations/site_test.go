// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package operations

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/harness"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/netns"
	"github.com/holdfastdb/terraform-provider-holdfast/test/testca"
	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

const (
	// patience is how long a program has to recover, or to carry out a command.
	patience = 150 * time.Second
	// requestTimeout exceeds the time for which the programs hold a request while there is no leader.
	requestTimeout = 15 * time.Second
	pollInterval   = time.Second
)

// A program is Consul, the latest release, or the Holdfast under test. Both of its paths end in "consul".
type program struct {
	name         string
	current, old string
	// holdfast is false for Consul, and subject is true only for the program under test.
	holdfast, subject bool
}

// certificates are those of a secure cluster.
type certificates struct{ server, client *testca.Cert }

// A site is the machines on which one program runs one sequence. It is used by one goroutine.
type site struct {
	program
	dir     string // has a directory and a log for each node
	certs   certificates
	tls     *tls.Config // nil unless the sequence is secure
	network *netns.Network
	layout  Layout
	agents  map[string]*agent // the latest process of each node that should exist
}

// An agent is a process of a node. Applications and operators reach it on its machine's loopback interface.
type agent struct {
	Node
	*harness.Process
	host *netns.Host
	url  string
	http *http.Transport
	// closeFirewall removes the rules that were set for this process.
	closeFirewall func()
}

func newSite(p program, s Sequence, certs certificates, dir string) (*site, error) {
	at := &site{program: p, dir: dir, certs: certs, layout: s.Start(), agents: map[string]*agent{}}
	if s.Secure {
		pair, err := tls.X509KeyPair(certs.client.Chain, certs.client.Key)
		if err != nil {
			return nil, err
		}
		at.tls = &tls.Config{RootCAs: x509.NewCertPool(), Certificates: []tls.Certificate{pair}, MinVersion: tls.VersionTLS12}
		at.tls.RootCAs.AppendCertsFromPEM(certs.client.Root)
	}
	var err error
	at.network, err = netns.New(s.End().Hosts)
	return at, err
}

func (s *site) close() {
	for _, a := range s.agents {
		a.Kill()
		a.http.CloseIdleConnections()
	}
	s.network.Close()
}

func addresses(nodes []Node) (all []string) {
	for _, n := range nodes {
		all = append(all, netns.Addr(n.Host).String())
	}
	return all
}

// start starts nodes together, as the layout describes them, and runs the script for those that need it.
func (s *site) start(ctx context.Context, nodes ...Node) error {
	for _, n := range nodes {
		if err := s.launch(n, s.layout.listed(n)); err != nil {
			return err
		}
	}
	for _, n := range nodes {
		if !n.Scripted {
			continue
		}
		if err := s.retry(ctx, func() error { return s.joinScript(ctx, n) }); err != nil {
			return fmt.Errorf("the script did not join %s: %w", n.Name, err)
		}
	}
	return nil
}

// launch writes a node's files, sets its firewall, and starts its process.
func (s *site) launch(n Node, listed []Node) error {
	dir := filepath.Join(s.dir, n.Name)
	host := s.network.Hosts[n.Host]
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	if err := harness.WriteConfig(filepath.Join(dir, "consul.json"), s.layout.Config(n, host.Addr.String(), addresses(listed))); err != nil {
		return err
	}
	a := &agent{Node: n, host: host, url: "http://127.0.0.1:8500", http: &http.Transport{DialContext: host.DialContext, TLSClientConfig: s.tls}}
	if s.tls != nil {
		a.url = "https://127.0.0.1:8501"
		cert := s.certs.client
		if n.Server {
			cert = s.certs.server
		}
		cert.Write(dir)
	}
	tcp, udp := n.Ports()
	a.closeFirewall = s.network.Admit(host, tcp, udp)
	if former := s.agents[n.Name]; former != nil {
		former.closeFirewall()
		former.http.CloseIdleConnections()
	}
	options := harness.Options{Log: dir + ".log", Append: true, Dir: dir, Env: []string{"CHECKPOINT_DISABLE=1"}, Enter: host.Do}
	var err error
	a.Process, err = harness.Start([]string{s.binary(n), "agent", "-config-file", "consul.json"}, options)
	if err != nil {
		return err
	}
	s.agents[n.Name] = a
	return nil
}

func (s *site) binary(n Node) string {
	if n.Old {
		return s.old
	}
	return s.current
}

var alone = regexp.MustCompile(`(?m)^\s*(num_peers|known_servers) = 0$`)

// joinScript does what the start scripts of containers do: it joins the servers if consul info shows that the node is alone.
func (s *site) joinScript(ctx context.Context, n Node) error {
	a := s.agents[n.Name]
	info, err := s.command(ctx, a, recoveryToken, "info")
	if err != nil || !alone.MatchString(info) {
		return err
	}
	_, err = s.command(ctx, a, recoveryToken, append([]string{"join"}, addresses(s.layout.otherServers(n))...)...)
	return err
}

// stop sends a signal to a node, and waits until it has exited.
func (s *site) stop(name string, signal syscall.Signal) error {
	s.agents[name].Signal(signal)
	return s.awaitExit(name)
}

func (s *site) awaitExit(name string) error {
	select {
	case <-s.agents[name].Done():
		return nil
	case <-time.After(patience):
		return fmt.Errorf("%s did not exit", name)
	}
}

// unplug drops all packets from and to a node's machine, until plug is called.
func (s *site) unplug(name string) (plug func()) {
	return s.network.Unplug(s.agents[name].host)
}

// retry repeats try until it succeeds, or until the patience is used up.
func (s *site) retry(ctx context.Context, try func() error) error {
	_, err := wait.Poll(ctx, pollInterval, patience, func(context.Context) error { return try() })
	return err
}

// command runs the program's command line on a node's machine, and returns its output.
func (s *site) command(ctx context.Context, a *agent, token string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	var out bytes.Buffer
	cmd := exec.CommandContext(ctx, s.binary(a.Node), args...)
	cmd.Dir = filepath.Join(s.dir, a.Name)
	cmd.Stdout = &out
	cmd.Stderr = &out
	cmd.Env = []string{"CHECKPOINT_DISABLE=1", "CONSUL_HTTP_ADDR=" + a.url}
	if s.tls != nil {
		cmd.Env = append(cmd.Env, "CONSUL_HTTP_TOKEN="+token, "CONSUL_CACERT=ca.crt", "CONSUL_CLIENT_CERT=node.crt", "CONSUL_CLIENT_KEY=node.key")
	}
	if err := a.host.Do(cmd.Run); err != nil {
		return out.String(), fmt.Errorf("consul %s on %s: %w: %s", strings.Join(args, " "), a.Name, err, bytes.TrimSpace(out.Bytes()))
	}
	return out.String(), nil
}

// A statusError is a response other than 200.
type statusError struct {
	code int
	text string
}

func (e *statusError) Error() string { return e.text }

func hasStatus(err error, code int) bool {
	refusal, ok := errors.AsType[*statusError](err)
	return ok && refusal.code == code
}

// call sends a request such as "GET /v1/kv/k", and decodes the response unless into is nil.
func (a *agent) call(ctx context.Context, token, request, body string, into any) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	_, err := a.exchange(ctx, token, request, body, into)
	return err
}

// exchange is call without a timeout. It also returns the header of any response.
func (a *agent) exchange(ctx context.Context, token, request, body string, into any) (http.Header, error) {
	method, path, _ := strings.Cut(request, " ")
	r, err := http.NewRequestWithContext(ctx, method, a.url+path, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	if r.URL.Scheme == "https" { // only a secure cluster has ACLs
		r.Header.Set("X-Consul-Token", token)
	}
	response, err := a.http.RoundTrip(r)
	if err != nil {
		return nil, fmt.Errorf("%s at %s: %w", request, a.Name, err)
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	switch {
	case err != nil:
		return nil, fmt.Errorf("%s at %s: %w", request, a.Name, err)
	case response.StatusCode != http.StatusOK:
		return response.Header, &statusError{response.StatusCode, fmt.Sprintf("%s at %s: %s: %.1500s", request, a.Name, response.Status, bytes.TrimSpace(text))}
	case into == nil:
		return response.Header, nil
	}
	return response.Header, json.Unmarshal(text, into)
}
