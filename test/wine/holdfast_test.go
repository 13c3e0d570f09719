// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && root && programs && long

package wine

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/harness"
	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

// noDNS disables DNS, because no Go program can open a UDP socket under Wine 10, which lacks SIO_UDP_NETRESET.
const noDNS = "-dns-port=-1"

// TestPackages runs the tests of the packages that have code for Windows.
func TestPackages(t *testing.T) {
	needWine(t)
	all, err := filepath.Glob(onDrive("bin/*.test.exe"))
	if err != nil || len(all) == 0 {
		t.Fatalf("there are no test binaries: %v", err)
	}
	for _, path := range all {
		if out, err := windows(filepath.Base(path), "-test.v").CombinedOutput(); err != nil || !strings.Contains(string(out), "--- PASS") {
			t.Errorf("%s: %v\n%s", filepath.Base(path), err, out)
		}
	}
}

func TestLinuxOnly(t *testing.T) {
	needWine(t)
	expect(t, 0, "Run the host agent of a node (Linux only)", "-help")
	expect(t, 0, "the host agent requires Linux", "agent", "-help")
	expect(t, 1, "the host agent requires Linux", "agent", "install", "-node", "a")
	expect(t, 1, "requires Linux", "drill", "stall")
	server := harness.Holdfast{}.Engine("-node=a", `-data-dir=C:\refused`)
	expect(t, 78, "requires Linux, and this is windows", server...)
	if _, err := os.Stat(onDrive("refused")); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the refused server's directory: %v", err)
	}
}

func TestDevelopmentServer(t *testing.T) {
	needWine(t)
	// With these settings, a few megabytes make the log rotate, and snapshots truncate it.
	const small = `-hcl=raft_snapshot_threshold = 16 raft_snapshot_interval = "1s" raft_trailing_logs = 4 raft_logstore { wal { segment_size_mb = 1 } }`
	node := start(t, windows("consul.exe", "agent", "-dev", noDNS, small))
	await(t, node, "Success", "kv", "put", "k", "v")
	expect(t, 0, "v", "kv", "get", "k")
	expect(t, 7, `"in a shell"`, "lock", "job", `echo "in a shell"&& exit 7`)
	expect(t, 1, "Another process is listening", harness.Holdfast{}.Engine("-dev")...)

	expect(t, 0, "", "snapshot", "save", `C:\saved.snap`)
	expect(t, 0, "", "snapshot", "save", `C:\saved.snap`) // replaces it
	expect(t, 0, "Success", "kv", "put", "k", "changed")
	expect(t, 0, "", "snapshot", "restore", `C:\saved.snap`)
	expect(t, 0, "v", "kv", "get", "k")

	client, err := api.New(api.Config{Addresses: []string{"127.0.0.1:8500"}})
	if err != nil {
		t.Fatal(err)
	}
	writes := 0
	wait.Within(t, deadline, "four snapshots have truncated the log", func() bool {
		writes++
		if err := client.Put(t.Context(), "large", fmt.Appendf(make([]byte, 200<<10), "%d", writes), api.Write{}); err != nil {
			t.Fatal(err)
		}
		return strings.Count(node.Output(), "snapshot complete") >= 4
	})
	if strings.Contains(node.Output(), "[ERROR]") {
		t.Error("the log has an error")
	}
	interrupt(t, node)
	if left, _ := filepath.Glob(onDrive("users/*/AppData/Local/Temp/holdfast-dev-*")); len(left) > 0 {
		t.Errorf("the data remains in %s", left)
	}
}

// A client node on Windows joins a server on Linux, with TLS and default deny.
func TestClientNode(t *testing.T) {
	needWine(t)
	const token = "6f0c2a55-8d1e-4b7a-9c3f-2e5d7a1b4c68"
	linux := harness.Holdfast{os.Getenv("HOLDFAST_BINARY")}
	dir := t.TempDir()
	ca := harness.CA{Holdfast: linux, Dir: filepath.Join(dir, "ca")}
	if err := ca.Create(t.Context(), ""); err != nil {
		t.Fatal(err)
	}
	if err := ca.IssueNode(t.Context(), harness.Node{Name: "server", Host: "127.0.0.2"}, filepath.Join(dir, "certs")); err != nil {
		t.Fatal(err)
	}
	argv := linux.Engine("-node=server", "-bind=127.0.0.2", "-data-dir="+filepath.Join(dir, "data"), fmt.Sprintf(
		`-hcl=certs_dir = %q acl { enabled = true default_policy = "deny" tokens { initial_management = %q } }`, filepath.Join(dir, "certs"), token))
	start(t, exec.Command(argv[0], argv[1:]...))

	// The key is generated on Windows, and signed on Linux.
	expect(t, 0, "", "cert", "request", `--certs-dir=C:\certs`)
	if err := os.Chmod(onDrive("certs/node.csr"), 0o600); err != nil { // Wine maps the administrators to the file's group
		t.Fatal(err)
	}
	sign := exec.Command(linux[0], "cert", "create-node", "desktop", "127.0.0.1", "--client-node", "--certs-dir="+ca.Dir, "--csr="+onDrive("certs/node.csr"))
	if out, err := sign.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	if err := os.Link(ca.File("ca.crt"), filepath.Join(os.TempDir(), "prefix/drive_c/certs/ca.crt")); err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{"token": token, "client.hcl": `
		node_name = "desktop"
		data_dir = "C:\\data"
		certs_dir = "C:\\certs"
		retry_join = ["127.0.0.2:8300"]
		enable_local_script_checks = true
		acl { enabled = true default_policy = "deny" tokens { agent_file = "C:\\token" } }
		service { name = "scripted" check { args = ["cmd.exe", "/c", "echo all is well"] interval = "1s" } }
		watches = [{ type = "key" key = "k" token_file = "C:\\token" handler = "echo index %CONSUL_INDEX% > \"C:\\handler ran\"" }]`,
	} {
		if err := os.WriteFile(onDrive(name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	agent := func() *exec.Cmd { return windows("consul.exe", "agent", noDNS, `-config-file=C:\client.hcl`) }
	const withToken = `-token-file=C:\token`

	node := start(t, agent())
	await(t, node, "Success", "kv", "put", withToken, "k", "v")
	expect(t, 1, "Permission denied", "kv", "put", "k", "v")
	expect(t, 0, "", "services", "register", withToken, "-name=registered")
	checks := []string{"watch", "-once", withToken, "-type=checks", "-state=passing"}
	await(t, node, "all is well", checks...)
	wait.Within(t, deadline, "the watch handler has run", func() bool {
		text, _ := os.ReadFile(onDrive("handler ran"))
		return strings.HasPrefix(string(text), "index ") && !strings.Contains(string(text), "%")
	})
	interrupt(t, node)

	// It keeps its registrations across a restart.
	node = start(t, agent())
	await(t, node, "registered", "catalog", "services", withToken)
	await(t, node, "all is well", checks...)
	interrupt(t, node)

	// A key that other users can read is refused.
	if err := os.Chmod(onDrive("certs/node.key"), 0o644); err != nil {
		t.Fatal(err)
	}
	if out, err := agent().CombinedOutput(); err == nil || !strings.Contains(string(out), "icacls") {
		t.Errorf("with a readable key: %v\n%s", err, out)
	}
}
