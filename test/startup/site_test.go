// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && programs

package startup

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
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cli"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/harness"
	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

const (
	// asProgram, as the first argument, makes the test binary run the command line under the name in the second.
	asProgram = "as-program"
	// hostVariable has the host name of such a process, and parentVariable the UTS namespace that it must not change.
	hostVariable, parentVariable = "STARTUP_HOST", "STARTUP_PARENT_UTS"

	serverPort, httpPort, dnsPort, healthPort = "18300", "18500", "18600", "18700"

	managementToken = "3d1f6c0a-8b57-4e29-a6c4-52e7b9d0f813"
	recoveryToken   = "c84e2a71-0f9d-4b36-8d15-e6a3709b4f2c"

	// patience is generous, because gossip may need a minute to accept a new address on a loaded machine.
	patience = 3 * time.Minute
)

func TestMain(m *testing.M) {
	if len(os.Args) < 3 || os.Args[1] != asProgram {
		os.Exit(m.Run())
	}
	if err := setHostName(os.Getenv(hostVariable)); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	env := cli.Env{Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr, Getenv: os.Getenv, Version: "test", Name: os.Args[2]}
	os.Exit(cli.Run(context.Background(), os.Args[3:], env))
}

func utsNamespace() string {
	link, _ := os.Readlink("/proc/self/ns/uts") // setHostName refuses an empty result
	return link
}

func setHostName(name string) error {
	if name == "" {
		return nil
	}
	if own, parent := utsNamespace(), os.Getenv(parentVariable); own == "" || parent == "" || own == parent {
		return errors.New("the process has no UTS namespace of its own")
	}
	return syscall.Sethostname([]byte(name))
}

// program returns the command for holdfast or consul. With a host name, it runs in a namespace of its own.
func program(name, host string, args ...string) *exec.Cmd {
	cmd := exec.Command(os.Args[0], append([]string{asProgram, name}, args...)...)
	cmd.Env = []string{} // the developer's own settings must not apply
	if host == "" {
		return cmd
	}
	cmd.Env = []string{hostVariable + "=" + host, parentVariable + "=" + utsNamespace()}
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWUTS}
	if os.Getuid() != 0 {
		cmd.SysProcAttr.Cloneflags |= syscall.CLONE_NEWUSER
		cmd.SysProcAttr.UidMappings = []syscall.SysProcIDMap{{HostID: os.Getuid(), Size: 1}}
		cmd.SysProcAttr.GidMappings = []syscall.SysProcIDMap{{HostID: os.Getgid(), Size: 1}}
	}
	return cmd
}

var hostNamesWork = sync.OnceValue(func() error { return program("holdfast", "probe", "version").Run() })

func needHostNames(t *testing.T) {
	t.Helper()
	if err := hostNamesWork(); err != nil {
		t.Skipf("needs root or user namespaces, to set host names: %v", err)
	}
}

// A site is a range of loopback addresses, and a directory for the nodes there.
type site struct {
	t      *testing.T
	dir    string
	prefix string
	client *http.Client
}

var sites atomic.Int32

func newSite(t *testing.T) *site {
	transport := &http.Transport{DisableKeepAlives: true}
	return &site{
		t: t, dir: t.TempDir(), prefix: fmt.Sprintf("127.%d.%d.", 160+os.Getpid()%32, sites.Add(1)%256),
		client: &http.Client{Transport: transport, Timeout: time.Minute},
	}
}

func (s *site) ip(n int) string { return fmt.Sprint(s.prefix, n) }

// A machine runs one node, which keeps its directory.
type machine struct {
	*site
	dir     string
	address string
	host    string // its host name; that of the test by default
	engine  bool   // it runs holdfast engine instead of consul agent
	config  map[string]any
	ports   map[string]any // replaces the usual ones
	process *harness.Process
	starts  int
}

// machine returns a machine at the n-th address, whose node has the keys of config in addition to its addresses.
func (s *site) machine(n int, config map[string]any) *machine {
	return &machine{site: s, dir: filepath.Join(s.dir, fmt.Sprint("node", n)), address: s.ip(n), config: config}
}

func (m *machine) serverAddress() string { return m.address + ":" + serverPort }

func denyByDefault() map[string]any {
	return map[string]any{
		"enabled": true, "default_policy": "deny",
		"tokens": map[string]any{"initial_management": managementToken, "agent_recovery": recoveryToken},
	}
}

func (m *machine) configure() string {
	m.t.Helper()
	m.config["data_dir"], m.config["bind_addr"], m.config["client_addr"] = m.dir, m.address, m.address
	m.config["ports"] = map[string]any{"server": json.Number(serverPort), "http": json.Number(httpPort), "dns": json.Number(dnsPort), "serf_lan": -1}
	if m.ports != nil {
		m.config["ports"] = m.ports
	}
	file := m.dir + ".json"
	if err := harness.WriteConfig(file, m.config); err != nil {
		m.t.Fatal(err)
	}
	return file
}

// launch starts the node's process.
func (m *machine) launch() {
	m.t.Helper()
	cmd := program("consul", m.host, "agent", "-config-file", m.configure())
	if m.engine {
		cmd = program("holdfast", m.host, harness.Holdfast{}.Engine("-config-file", m.configure())...)
	}
	m.starts++
	log := fmt.Sprintf("%s-%d.log", m.dir, m.starts)
	p, err := harness.StartCommand(cmd, log)
	if err != nil {
		m.t.Fatal(err)
	}
	m.process = p
	m.t.Cleanup(func() {
		p.Kill()
		if m.t.Failed() {
			m.t.Logf("%s:\n%s", filepath.Base(log), p.Output())
		}
	})
}

// start starts the node, and returns when its API responds.
func (m *machine) start() {
	m.t.Helper()
	m.launch()
	m.await("the API", func() error {
		_, _, err := m.send(http.MethodGet, "/_status/stores", "", "")
		return err
	})
}

// stop stops the node gracefully.
func (m *machine) stop() {
	m.t.Helper()
	m.process.Stop()
	if err := m.process.Wait(); err != nil {
		m.t.Fatalf("stopping the node at %s: %v", m.address, err)
	}
}

// refused starts the node, and checks that it exits with a message.
func (m *machine) refused(message string) {
	m.t.Helper()
	m.launch()
	select {
	case <-m.process.Done():
	case <-time.After(patience):
		m.t.Fatalf("the node at %s is running, want %q", m.address, message)
	}
	if m.process.Wait() == nil || !strings.Contains(m.process.Output(), message) {
		m.t.Fatalf("the node at %s exited without %q", m.address, message)
	}
}

// await repeats try until it succeeds. It fails immediately if the node exits.
func (m *machine) await(what string, try func() error) {
	m.t.Helper()
	err := wait.Retry(200*time.Millisecond, patience, func() error {
		if err := m.process.Exited(); err != nil {
			return wait.Permanent(err)
		}
		return try()
	})
	if err != nil {
		m.t.Fatalf("%s of the node at %s: %v", what, m.address, err)
	}
}

func (m *machine) send(method, path, token, body string) (status int, text string, err error) {
	req, err := http.NewRequestWithContext(m.t.Context(), method, "http://"+m.address+":"+httpPort+path, strings.NewReader(body))
	if err != nil {
		return 0, "", err
	}
	if token != "" {
		req.Header.Set("X-Consul-Token", token)
	}
	resp, err := m.client.Do(req)
	if err != nil {
		return 0, "", err
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	return resp.StatusCode, string(b), err
}

// responds returns nil if a request, written as "METHOD PATH [BODY]", has the status, and a response that contains text.
func (m *machine) responds(request, token string, status int, text string) error {
	method, rest, _ := strings.Cut(request, " ")
	path, body, _ := strings.Cut(rest, " ")
	got, response, err := m.send(method, path, token, body)
	if err == nil && (got != status || !strings.Contains(response, text)) {
		err = fmt.Errorf("%s: %d %q, want %d with %q", request, got, response, status, text)
	}
	return err
}

// expect is responds for a single attempt.
func (m *machine) expect(request, token string, status int, text string) {
	m.t.Helper()
	if err := m.responds(request, token, status, text); err != nil {
		m.t.Fatalf("the node at %s: %v", m.address, err)
	}
}

// eventually waits until a request with the management token succeeds with a response that contains text.
func (m *machine) eventually(request, text string) {
	m.t.Helper()
	m.await("a response", func() error { return m.responds(request, managementToken, http.StatusOK, text) })
}

// read decodes the response to a request with the management token.
func (m *machine) read(path string, into any) error {
	status, text, err := m.send(http.MethodGet, path, managementToken, "")
	if err != nil || status != http.StatusOK {
		return errors.Join(fmt.Errorf("%s: %d %s", path, status, text), err)
	}
	return json.Unmarshal([]byte(text), into)
}

func (m *machine) join(other *machine) {
	m.t.Helper()
	m.await("the join", func() error { // a handshake may time out on a loaded machine
		return m.responds("PUT /v1/agent/join/"+other.serverAddress(), recoveryToken, http.StatusOK, "")
	})
}
