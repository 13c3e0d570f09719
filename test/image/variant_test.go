// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && root && programs && long

package image

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// shell returns the command line that runs a script in a running container.
func shell(container, script string) []string {
	return []string{"podman", "exec", container, "/bin/sh", "-ec", script}
}

// awaitLeader waits as a health check does.
func awaitLeader(t *testing.T, container string) {
	t.Helper()
	await(t, ":8300", shell(container, "curl --fail --silent localhost:8500/v1/status/leader | grep :")...)
}

// checkProcess checks lines in the status of a container's first process, whose rights the engine inherits.
func checkProcess(t *testing.T, container string, lines ...string) {
	t.Helper()
	status := run(t, "cat", "/proc/"+inspect(t, container, ".State.Pid")+"/status")
	for _, line := range lines {
		if !strings.Contains(status, line+"\n") {
			t.Errorf("the status lacks %q:\n%s", line, status)
		}
	}
}

func owner(t *testing.T, path string) string {
	t.Helper()
	return run(t, "stat", "--format=%u:%g", path)
}

func TestVariantPrograms(t *testing.T) {
	needImage(t)
	run(t, once("--network=none", variant, "sh", "-exc", `
		for link in /bin/* /usr/bin/*; do
			[ "$(readlink "$link")" != /bin/busybox ] || busybox --list | grep -qxF "${link##*/}"
		done
		curl --version | grep -w https
		echo '{"a": "b"}' | jq -e '.a | test("b")'
		[ "$(su-exec consul id -u) $(/sbin/su-exec 7:8 id -g)" = "100 8" ]
		setcap 2>&1 | grep -i usage
		ls /usr/share/doc/busybox/copyright /usr/share/doc/curl/copyright /usr/share/common-licenses/GPL-2 /usr/share/doc/holdfast/LICENSE
		setuid=$(find / -xdev -type f -perm +6000)
		[ -z "$setuid" ]`)...)
}

// A server keeps its data in a directory of root. A client node joins it, and runs a script check.
func TestVariantDropsRoot(t *testing.T) {
	needImage(t)
	data := t.TempDir()
	writeReadable(t, filepath.Join(data, ".gitkeep"), nil)
	args := []string{"--volume=" + data + ":/consul/data", variant, "agent", "-server", "-bootstrap-expect=1", "-client=0.0.0.0", "-ui"}
	server := start(t, args...)
	awaitLeader(t, server)
	checkProcess(t, server, "Name:\tdumb-init", "Uid:\t100\t100\t100\t100", "Gid:\t1000\t1000\t1000\t1000", "Groups:\t1000 ", "CapPrm:\t0000000000000000")

	client := start(t, `--env=CONSUL_LOCAL_CONFIG={"check": {"name": "who", "args": ["sh", "-c", "id"], "interval": "1s"}}`,
		variant, "agent", "-enable-local-script-checks", "-retry-join="+inspect(t, server, ".NetworkSettings.IPAddress"))
	await(t, "Success", consul(client, "kv", "put", "k", "v")...)
	await(t, "uid=100(consul)", shell(server, "wget -qO- localhost:8500/v1/health/state/passing")...)

	run(t, "podman", "stop", "--time=60", server)
	if code := inspect(t, server, ".State.ExitCode"); code != "0" || !strings.Contains(logs(server), "Consul agent running!") {
		t.Errorf("the exit code after SIGTERM is %s, or the start was not announced", code)
	}
	await(t, "v", consul(start(t, args...), "kv", "get", "k")...)
}

func TestUsers(t *testing.T) {
	needImage(t)
	const root = "Uid:\t0\t0\t0\t0"
	for name, tc := range map[string]struct{ options, image, status, owner string }{
		"other IDs":             {"--env=CONSUL_UID=7 --env=CONSUL_GID=8", variant, "Uid:\t7\t7\t7\t7", "7:8"},
		"low ports":             {"--env=CONSUL_ALLOW_PRIVILEGED_PORTS=", variant, "CapEff:\t0000000000000400", "100:1000"},
		"unmanaged":             {"--env=CONSUL_DISABLE_PERM_MGMT=", variant, root, "0:0"},
		"minimal image as root": {"--user=0 --env=CONSUL_UID=7", image, root, "0:0"},
	} {
		t.Run(name, func(t *testing.T) {
			data := t.TempDir()
			c := start(t, append(strings.Fields(tc.options), "--volume="+data+":/state", tc.image, "/bin/consul", "agent", "-dev", "-data-dir", "/state")...)
			await(t, "Success", consul(c, "kv", "put", "k", "v")...)
			checkProcess(t, c, tc.status)
			if got := owner(t, data); got != tc.owner {
				t.Errorf("the volume belongs to %s, want %s", got, tc.owner)
			}
		})
	}
	refused(t, "--user 100:1000", once("--network=none", "--cap-drop=ALL", variant, "version")...)
}

// A pod starts the entry point from a shell, and never has root.
func TestVariantInAPod(t *testing.T) {
	needImage(t)
	awaitLeader(t, start(t, "--user=100:1000", "--cap-drop=ALL", "--read-only", "--security-opt=no-new-privileges", "--entrypoint=/bin/sh", variant,
		"-ec", `exec docker-entrypoint.sh consul agent -server -bootstrap -data-dir=/consul/data -advertise="$(hostname -i)"`))
}

// serverKey is the name that "consul tls cert create" gives it.
const serverKey = "dc1-server-consul-0-key.pem"

// securedServer returns a directory with the certificates and the configuration of a server.
func securedServer(t *testing.T, more string) string {
	t.Helper()
	dir := t.TempDir()
	run(t, once("--network=none", "--volume="+dir+":/c", "--workdir=/c", variant,
		"sh", "-ec", "consul tls ca create; consul tls cert create -server; chown -R consul .")...)
	writeReadable(t, filepath.Join(dir, "server.hcl"), []byte(`
		server = true
		bootstrap = true
		node_name = "a"
		datacenter = "dc1"
		data_dir = "/consul/data"
		bind_addr = "{{ GetPrivateIP }}"
		ports { https = 8501 }
		verify_incoming = true
		ca_file = "/c/consul-agent-ca.pem"
		cert_file = "/c/dc1-server-consul-0.pem"
		key_file = "/c/`+serverKey+`"
		`+more))
	return dir
}

func shareKey(t *testing.T, dir string) {
	t.Helper()
	if err := os.Chmod(filepath.Join(dir, serverKey), 0o644); err != nil {
		t.Fatal(err)
	}
}

// curlTLS sends a request with a client certificate.
const curlTLS = "curl -sS --cacert /c/consul-agent-ca.pem --cert /c/dc1-server-consul-0.pem --key /c/" + serverKey + " "

// One server with TLS and default deny runs under each name in turn.
func TestSecuredClusterUnderBothNames(t *testing.T) {
	needImage(t)
	const token = "3d1f6c52-8a47-4e0b-9c15-7b2e4a6d8f90"
	dir := securedServer(t, `addresses { https = "0.0.0.0" }
		acl { enabled = true, default_policy = "deny", tokens { initial_management = "`+token+`" } }`)
	container := []string{"--volume=" + dir + ":/c:ro", "--volume=secured:/consul/data", "--ip=10.88.7.7", variant}
	const key = "https://localhost:8501/v1/kv/k"
	const authorized = curlTLS + "-H 'X-Consul-Token: " + token + "' "
	for i, program := range [][]string{{"holdfast", "engine"}, {"consul", "agent"}} {
		t.Run(program[0], func(t *testing.T) {
			c := start(t, slices.Concat(container, program, []string{"-config-dir=/c"})...)
			if i == 0 {
				await(t, "true", shell(c, authorized+"-X PUT -d kept "+key)...)
			}
			await(t, "kept", shell(c, authorized+key+"?raw")...)
			refused(t, "403", shell(c, curlTLS+"--fail "+key)...)
			refused(t, "403", shell(c, "curl -sS --fail localhost:8500/v1/kv/k")...)
			await(t, "certificate required", shell(c, "! curl -sS --cacert /c/consul-agent-ca.pem "+key+" 2>&1")...)
			for _, port := range []string{"8500", "8600"} {
				refused(t, "Failed to connect", shell(c, "curl -sS $(hostname -i):"+port)...)
			}
		})
	}
	shareKey(t, dir)
	refused(t, "readable only by its owner", once(append(container, "holdfast", "validate", "/c")...)...)
	for _, weakness := range []string{"HTTP at 0.0.0.0 has no TLS", "is open to other users"} {
		await(t, weakness, once(append(container, "sh", "-c", "consul validate -client=0.0.0.0 /c 2>&1")...)...)
	}
}
