// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

const servers = 3

// caps is a command prefix that applies the resource limits of a small server.
var caps = []string{"prlimit", "--data=536870912", "--nofile=1024"}

// A cluster is three servers with default-deny ACLs, and optionally a client node.
type cluster struct {
	binary, dir string
	first       int // the last byte of the first node's IP address
	nodes       []*engine
	// flooder and second are two clients with a token each.
	flooder, second *client
}

// An engine is the process of a node.
type engine struct {
	cmd    *exec.Cmd
	log    string
	exited chan struct{} // closed by the goroutine that waits for it
}

func (c *cluster) ip(node int) string      { return fmt.Sprint("127.0.77.", c.first+node) }
func (c *cluster) address(node int) string { return c.ip(node) + ":8500" }

// start starts a cluster whose servers run under a wrapper command. The caller must call stop, even after an error.
func (c *cluster) start(ctx context.Context, wrapper []string, clientNode bool) (err error) {
	if c.dir, err = os.MkdirTemp("", "holdfast-overload-"); err != nil {
		return err
	}
	var join []string
	for i := range servers {
		join = append(join, fmt.Sprintf("n%d=%s:8300", i, c.ip(i)))
	}
	for range servers {
		if err := c.launch(wrapper, map[string]any{"retry_join": join}); err != nil {
			return err
		}
	}
	if clientNode {
		if err := c.launch(nil, map[string]any{"server": false, "retry_join": []string{c.ip(0)}}); err != nil {
			return err
		}
	}
	anonymous := newClient("")
	defer anonymous.http.CloseIdleConnections()
	for i := range c.nodes {
		if err := c.await(ctx, func() error { return anonymous.call(ctx, http.MethodGet, c.address(i)+"/_status/ready", "", nil) }); err != nil {
			return err
		}
	}
	return c.enableACLs(ctx, anonymous)
}

func (c *cluster) launch(wrapper []string, config map[string]any) error {
	name := fmt.Sprint("n", len(c.nodes))
	base := filepath.Join(c.dir, name)
	config["node_name"], config["bind_addr"], config["data_dir"] = name, c.ip(len(c.nodes)), base
	text, err := json.Marshal(config)
	if err != nil {
		return err
	}
	if err := os.WriteFile(base+".json", text, 0o600); err != nil {
		return err
	}
	log, err := os.Create(base + ".log")
	if err != nil {
		return err
	}
	defer func() { _ = log.Close() }() // the process has its own descriptor
	argv := append(wrapper[:len(wrapper):len(wrapper)], c.binary, "engine", "-config-file", base+".json")
	e := &engine{cmd: exec.Command(argv[0], argv[1:]...), log: log.Name(), exited: make(chan struct{})}
	e.cmd.Stdout, e.cmd.Stderr, e.cmd.Env = log, log, []string{}
	e.cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := e.cmd.Start(); err != nil {
		return err
	}
	go func() { _ = e.cmd.Wait(); close(e.exited) }() // alive reports the exit
	c.nodes = append(c.nodes, e)
	return nil
}

func (c *cluster) enableACLs(ctx context.Context, anonymous *client) error {
	at := c.address(0)
	var root, other struct{ SecretID string }
	err := c.await(ctx, func() error {
		return anonymous.call(ctx, http.MethodPut, at+"/v1/operator/settings", `{"settings": {"acl.enabled": "true", "acl.default_policy": "deny"}}`, nil)
	})
	if err == nil {
		err = c.await(ctx, func() error { return anonymous.call(ctx, http.MethodPut, at+"/v1/acl/bootstrap", "", &root) })
	}
	if err != nil {
		return err
	}
	c.flooder = newClient(root.SecretID)
	if err := c.flooder.call(ctx, http.MethodPut, at+"/v1/acl/token", `{"Policies": [{"Name": "global-management"}]}`, &other); err != nil {
		return err
	}
	c.second = newClient(other.SecretID)
	return nil
}

// await retries a startup step for up to a minute, until it succeeds.
func (c *cluster) await(ctx context.Context, step func() error) error {
	for deadline := time.Now().Add(time.Minute); ; pause(ctx, 100*time.Millisecond) {
		if err := c.alive(); err != nil {
			return err
		}
		if err := step(); err == nil || ctx.Err() != nil || time.Now().After(deadline) {
			return err
		}
	}
}

// alive returns an error if a node has exited.
func (c *cluster) alive() error {
	for i, e := range c.nodes {
		select {
		case <-e.exited:
			log, _ := os.ReadFile(e.log) // the exit is reported even without a log
			text, _, _ := strings.Cut(string(log), "\ngoroutine ")
			return fmt.Errorf("node %d exited (%v):\n%s", i, e.cmd.ProcessState, text[max(0, len(text)-2000):])
		default:
		}
	}
	return nil
}

func (c *cluster) stop() {
	for _, e := range c.nodes {
		_ = e.cmd.Process.Kill() // it may have exited
		<-e.exited
	}
	for _, cl := range []*client{c.flooder, c.second} {
		if cl != nil {
			cl.http.CloseIdleConnections()
		}
	}
	_ = os.RemoveAll(c.dir) // a temporary directory
}

// term returns the highest raft term of the servers.
func (c *cluster) term(ctx context.Context) (term uint64, err error) {
	for i := range servers {
		var status api.NodeStores
		if err := c.second.call(ctx, http.MethodGet, c.address(i)+"/_status/stores", "", &status); err != nil {
			return 0, err
		}
		term = max(term, status.Stores[0].Partitions[0].Term)
	}
	return term, nil
}

// status runs holdfast status, which opens new connections.
func (c *cluster) status(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	cmd := exec.CommandContext(ctx, c.binary, "status", "-http-addr", c.address(0), "-agent-socket", filepath.Join(c.dir, "no-agent.sock"))
	cmd.Env = []string{"HOLDFAST_HTTP_TOKEN=" + c.second.token}
	out, err := cmd.CombinedOutput()
	if err == nil && strings.Contains(string(out), "could not be observed") {
		err = errors.New("a server did not respond")
	}
	if err != nil {
		return fmt.Errorf("holdfast status: %w\n%s", err, out)
	}
	return nil
}

// peakMiB returns the highest peak resident memory of any server.
func (c *cluster) peakMiB() (peak int) {
	for _, e := range c.nodes[:servers] {
		text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", e.cmd.Process.Pid)) // alive reports an exit
		_, rest, _ := strings.Cut(string(text), "VmHWM:")
		number, _, _ := strings.Cut(strings.TrimSpace(rest), " ")
		kib, _ := strconv.Atoi(number)
		peak = max(peak, kib>>10)
	}
	return peak
}

// A client has a token and its own connections.
type client struct {
	token string
	http  *http.Client
}

func newClient(token string) *client {
	return &client{token, &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 256}}}
}

// send returns the status and the body of a response. target is host:port and a path.
func (c *client) send(ctx context.Context, method, target, body string) (int, []byte, error) {
	req, err := http.NewRequestWithContext(ctx, method, "http://"+target, strings.NewReader(body))
	if err != nil {
		return 0, nil, err
	}
	req.Header.Set("X-Consul-Token", c.token)
	resp, err := c.http.Do(req)
	if err != nil {
		return 0, nil, err
	}
	defer func() { _ = resp.Body.Close() }() // it was only read
	text, err := io.ReadAll(resp.Body)
	return resp.StatusCode, text, err
}

// call sends a request that must succeed, and decodes the response into out unless that is nil.
func (c *client) call(ctx context.Context, method, target, body string, out any) error {
	status, text, err := c.send(ctx, method, target, body)
	switch {
	case err != nil:
		return err
	case status != http.StatusOK:
		return fmt.Errorf("%s %s: %d %s", method, target, status, text)
	case out != nil:
		return json.Unmarshal(text, out)
	}
	return nil
}

func pause(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
}
