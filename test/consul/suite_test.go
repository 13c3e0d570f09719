// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && programs

package consul

import (
	"cmp"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
)

// clientModule is Consul's Go client. Its own tests start whichever program is named consul on PATH.
const clientModule = "github.com/hashicorp/consul/api@v1.33.7"

// meshRE matches the tests of the service mesh, configuration entries and peering, which are out of scope.
var meshRE = regexp.MustCompile(`Connect|Sidecar|Gateway|Ingress|ConfigEntr|DiscoveryChain|Peering|ExportedServices|VirtualIP|ExposeChecks|ValidateRoute`)

// expectedFailures are the other tests that do not pass, with the reason.
var expectedFailures = map[string]string{
	"TestAPI_AgentChecks_Docker": "Docker checks are not supported",
	"TestAPI_AgentMembersOpts":   "it joins a WAN gossip pool, which Holdfast does not have",
	"TestAPI_AgentScriptCheck":   "registering a script check over HTTP requires default-deny ACLs",
	"TestAPI_AgentService":       "it expects the value of Consul's ContentHash",
}

// TestClientSuite runs the tests of Consul's Go client against Holdfast, from the module cache. It does not run next to
// the other tests, because many of Consul's tests wait only a few seconds for a result.
func TestClientSuite(t *testing.T) {
	path := t.TempDir()
	if err := os.Symlink(program(t, "holdfast"), filepath.Join(path, "consul")); err != nil {
		t.Fatal(err)
	}
	source := copyModule(t, path, clientModule) // go writes go.sum
	createCertificates(t, filepath.Join(source, "..", "test"))
	awaitSlowServers(t, source)
	adaptSetup(t, filepath.Join(source, "api_test.go"), readableSecrets)
	adaptSetup(t, filepath.Join(source, "watch", "funcs_test.go"), "")
	var passed, all atomic.Int64
	t.Cleanup(func() { t.Logf("%d of %d tests outside the mesh pass", passed.Load(), all.Load()) })
	for _, pkg := range []string{".", "watch"} {
		dir, binary := filepath.Join(source, pkg), filepath.Join(t.TempDir(), "suite.test")
		output(t, dir, "go", "test", "-mod=mod", "-vet=off", "-c", "-o", binary)
		for name := range strings.FieldsSeq(output(t, dir, binary, "-test.list", "^Test")) {
			if meshRE.MatchString(name) {
				continue
			}
			t.Run(name, func(t *testing.T) { // one process each, because some of them panic when they fail
				t.Parallel()
				cmd := command(binary, "-test.run", "^"+name+"$", "-test.timeout", patience.String(), "-test.v")
				cmd.Dir, cmd.Env = dir, append(cmd.Env, "PATH="+path+":"+os.Getenv("PATH"), "TMPDIR="+shortTempDir(t))
				out, err := runGroup(cmd)
				ok := err == nil && strings.Contains(out, "--- PASS: "+name+" ")
				if all.Add(1); ok {
					passed.Add(1)
				}
				switch reason, expected := expectedFailures[name]; {
				case ok && expected:
					t.Errorf("it passes, but is listed as failing because %s", reason)
				case !ok && !expected:
					t.Errorf("%v\n%s", err, out)
				}
			})
		}
	}
}

// copyModule returns a writable copy of a module. Without a version, it is the one that the module in dir requires.
func copyModule(t *testing.T, dir, name string) string {
	t.Helper()
	var module struct{ Dir string }
	if err := json.Unmarshal([]byte(output(t, dir, "go", "mod", "download", "-json", name)), &module); err != nil {
		t.Fatal(err)
	}
	copied := filepath.Join(t.TempDir(), "module")
	if err := os.CopyFS(copied, os.DirFS(module.Dir)); err != nil {
		t.Fatal(err)
	}
	return copied
}

// awaitSlowServers makes the harness of the module in dir wait longer for a server that has not started after two seconds.
// It would otherwise fail the test, which happens on a busy machine.
func awaitSlowServers(t *testing.T, dir string) {
	t.Helper()
	const (
		harnessModule = "github.com/hashicorp/consul/sdk"
		loop          = "for !time.Now().After(deadline)"
		whileStarting = " || failed && time.Since(deadline) < 30*time.Second"
	)
	harness := copyModule(t, dir, harnessModule)
	file := filepath.Join(harness, "testutil", "server.go")
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if n := strings.Count(string(text), loop); n != 1 {
		t.Fatalf("%s has %d loops that wait for a server, want 1", file, n)
	}
	patient := strings.Replace(string(text), loop, loop+whileStarting, 1)
	if err := os.WriteFile(file, []byte(patient), 0o600); err != nil {
		t.Fatal(err)
	}
	output(t, dir, "go", "mod", "edit", "-replace", harnessModule+"="+harness)
}

// adaptSetup changes how a file of helpers starts its servers. It removes the wait for the mesh's CA, without which no test
// gets past its setup. It adds the code afterStart where a server has started.
func adaptSetup(t *testing.T, file, afterStart string) {
	t.Helper()
	text, err := os.ReadFile(file)
	if err == nil {
		text = regexp.MustCompile(`(?m)^\s*\w+\.WaitForActiveCARoot\(t\)$`).ReplaceAll(text, nil)
		text = regexp.MustCompile(`(?m)^\s*conf\.Address = server\.HTTPAddr$`).ReplaceAll(text, []byte("$0\n"+afterStart))
		err = os.WriteFile(file, text, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// readableSecrets keeps the secrets of a new server readable, as Consul does.
const readableSecrets = `if token := server.Config.ACL.Tokens.InitialManagement; token != "" {
	retry.Run(t, func(r *retry.R) {
		c, err := NewClient(&Config{Address: server.HTTPAddr, Token: token})
		if err == nil {
			_, err = c.Raw().Write("/v1/operator/settings", map[string]any{"settings": map[string]string{"acl.secret_storage": "readable"}}, nil, nil)
		}
		r.Check(err)
	})
}`

// createCertificates creates the certificates that the tests expect next to the module, which does not include them.
func createCertificates(t *testing.T, dir string) {
	t.Helper()
	made := filepath.Dir(consulCA(t))
	mustRun(t, made, "consul", "tls", "cert", "create", "-server", "-additional-dnsname", "consul.test")
	mustRun(t, made, "consul", "tls", "cert", "create", "-client")
	const ca, server, client = "consul-agent-ca", "dc1-server-consul-0", "dc1-client-consul-0"
	for name, source := range map[string]string{
		"client_certs/rootca.crt": ca, "hostname/CertAuth.crt": ca, "ca_path/ca.crt": ca,
		"client_certs/server.crt": server, "client_certs/server.key": server + "-key",
		"client_certs/client.crt": client, "client_certs/client.key": client + "-key",
		"hostname/Alice.crt": client, "hostname/Alice.key": client + "-key",
	} {
		path := filepath.Join(dir, name)
		// Consul 1.7 makes its keys readable for all users, and Holdfast refuses such a key.
		if err := cmp.Or(os.MkdirAll(filepath.Dir(path), 0o700), os.Link(filepath.Join(made, source+".pem"), path), os.Chmod(path, 0o600)); err != nil {
			t.Fatal(err)
		}
	}
}

// output runs a command that has to succeed in a directory, and returns its standard output.
func output(t *testing.T, dir, name string, args ...string) string {
	t.Helper()
	var stderr strings.Builder
	cmd := exec.CommandContext(t.Context(), name, args...)
	cmd.Dir, cmd.Stderr = dir, &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s %q: %v\n%s%s", name, args, err, out, &stderr) // go mod download -json reports errors on standard output
	}
	return string(out)
}

// shortTempDir returns a temporary directory whose path leaves room for the name of a unix socket.
func shortTempDir(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "suite") //nolint:usetesting // t.TempDir has the name of the test in it
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	return dir
}

// runGroup runs a command and returns its output. It then kills the servers that the command has left running.
func runGroup(cmd *exec.Cmd) (string, error) {
	cmd.SysProcAttr.Setpgid, cmd.WaitDelay = true, time.Second
	out, err := cmd.CombinedOutput()
	if cmd.Process != nil {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) // fails if there are none
	}
	return string(out), err
}
