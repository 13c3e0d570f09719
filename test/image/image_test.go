// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && root && programs && long

package image

import (
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

// get returns the status and the body of a response, or the error.
func get(client *http.Client, url string, prepare func(*http.Request)) string {
	req, err := http.NewRequest(http.MethodGet, url, nil)
	if err != nil {
		return err.Error()
	}
	prepare(req)
	resp, err := client.Do(req)
	if err != nil {
		return err.Error()
	}
	defer resp.Body.Close()
	body, _ := io.ReadAll(resp.Body) // the caller compares it
	return fmt.Sprintf("%d %s", resp.StatusCode, body)
}

func TestDefaultCommand(t *testing.T) {
	needImage(t)
	c := start(t, "--publish=127.0.0.1:8500:8500", "--cap-drop=ALL", image)
	await(t, "Success", consul(c, "kv", "put", "k", "v")...)
	got := get(http.DefaultClient, "http://127.0.0.1:8500/v1/kv/k?raw", func(r *http.Request) { r.Host = "host.docker.internal:8500" })
	if got != "200 v" {
		t.Errorf("the response at the published port is %s", got)
	}
	status, err := os.ReadFile("/proc/" + inspect(t, c, ".State.Pid") + "/status")
	if err != nil || !strings.Contains(string(status), "Uid:\t100\t100\t100\t100\n") {
		t.Errorf("the engine does not run as the user consul: %v\n%s", err, status)
	}
	if log := logs(c); !strings.Contains(log, "development mode: listeners without TLS") || strings.Contains(log, "ERROR") {
		t.Error("the log lacks the warning about development mode, or has an error")
	}

	run(t, consul(c, "snapshot", "save", "/tmp/backup.snap")...) // as in the guide

	// Another container's command line reaches it.
	address := inspect(t, c, ".NetworkSettings.IPAddress")
	if got := run(t, once("--env=CONSUL_HTTP_ADDR="+address+":8500", image, "kv", "get", "k")...); got != "v" {
		t.Errorf("k = %q, want v", got)
	}

	run(t, "podman", "stop", "--time=60", c)
	if code := inspect(t, c, ".State.ExitCode"); code != "0" {
		t.Errorf("the exit code after SIGTERM is %s", code)
	}
	run(t, "podman", "start", c)
	await(t, "Success", consul(c, "kv", "put", "other", "v")...)
	refused(t, "no such key", consul(c, "kv", "get", "k")...)
}

func TestCommands(t *testing.T) {
	needImage(t)
	version := run(t, "podman", "image", "inspect", "--format", `{{index .Labels "org.opencontainers.image.version"}}`, image)
	for _, args := range []string{"version", "-version", "consul version", "holdfast version"} {
		out := run(t, once(append([]string{"--network=none", image}, strings.Fields(args)...)...)...)
		if version == "" || !strings.Contains(out, version) {
			t.Errorf("%s printed %q, want the version %q", args, out, version)
		}
	}
	refused(t, "It has no shell", once("--network=none", image, "sh")...)
	refused(t, "-allow-plaintext", once("--network=none", image, "agent", "-server", "-bootstrap", "-client=0.0.0.0", "-allow-plaintext=false")...)
}

// The variables configure a server and a client node. The server keeps its data in a new container with a new host name.
func TestVariables(t *testing.T) {
	needImage(t)
	config := t.TempDir()
	writeReadable(t, filepath.Join(config, "dc.hcl"), []byte(`datacenter = "from-file"`))
	common := []string{"--env=CONSUL_BIND_INTERFACE=eth0", "--env=CONSUL_CONFIG_DIR=/etc/mine", "--volume=" + config + ":/etc/mine:ro"}
	startServer := func() string {
		return start(t, append(common,
			"--env=CONSUL_CLIENT_INTERFACE=eth0", "--env=CONSUL_DATA_DIR=/consul/side", "--volume=kept:/consul/side",
			`--env=CONSUL_LOCAL_CONFIG={"server": true, "bootstrap_expect": 1, "allow_plaintext": true}`, image, "agent")...)
	}
	server := startServer()
	address := inspect(t, server, ".NetworkSettings.IPAddress")
	client := start(t, append(common, image, "agent", "-retry-join="+address)...)
	await(t, "Success", consul(client, "kv", "put", "k", "v")...)
	await(t, "from-file", consul(client, "catalog", "datacenters")...)

	run(t, "podman", "stop", "--time=60", server)
	server = startServer()
	await(t, "v", consul(server, "kv", "get", "-http-addr="+inspect(t, server, ".NetworkSettings.IPAddress")+":8500", "k")...)
}

// An HTTPS check verifies its target with the certificates in /etc/ssl/certs. The image's tool tests the public ones.
func TestHTTPSCheck(t *testing.T) {
	needImage(t)
	target := httptest.NewTLSServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer target.Close()
	ca := filepath.Join(t.TempDir(), "ca.crt")
	writeReadable(t, ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: target.Certificate().Raw}))
	for want, path := range map[string]string{"unknown authority": "/etc/unused.crt", "200 OK": "/etc/ssl/certs/own.crt"} {
		t.Run(want, func(t *testing.T) {
			start(t, "--network=host", "--volume="+ca+":"+path+":ro", // the host is the sandbox
				`--env=CONSUL_LOCAL_CONFIG={"check": {"name": "tls", "http": "`+target.URL+`", "interval": "1s"}}`, image)
			var got string
			wait.Within(t, deadline, "the check reports "+want, func() bool {
				got = get(http.DefaultClient, "http://127.0.0.1:8500/v1/agent/checks", func(*http.Request) {})
				return strings.Contains(got, want)
			}, &got)
		})
	}
}

// writeReadable writes a file that the image's user can read.
func writeReadable(t *testing.T, path string, content []byte) {
	t.Helper()
	if err := os.WriteFile(path, content, 0o644); err != nil {
		t.Fatal(err)
	}
}
