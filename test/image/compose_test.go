// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && root && programs && long

package image

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/harness"
	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

// TestCompose follows the README of examples/compose, and then recreates all containers with their volumes.
func TestCompose(t *testing.T) {
	needImage(t)
	dir := filepath.Join(t.TempDir(), "example")
	if err := os.Mkdir(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"compose.yaml", "node.hcl", "server.hcl", "setup.sh"} { // but not a developer's .env
		run(t, "cp", "../../examples/compose/"+name, dir)
	}
	t.Chdir(dir)
	t.Setenv("DOCKER", "podman")
	t.Setenv("HOLDFAST_IMAGE", image)
	container := func(service string) string { return "example_" + service + "_1" }
	services := []string{"a", "b", "c", "client"}
	t.Cleanup(func() {
		for _, service := range services {
			if t.Failed() {
				t.Logf("%s:\n%s", service, logs(container(service)))
			}
		}
		run(t, "podman-compose", "down", "--timeout=0")
	})

	run(t, "./setup.sh")
	refused(t, "already set up", "./setup.sh")
	_, token, _ := strings.Cut(run(t, "cat", ".env"), "HOLDFAST_TOKEN=")
	run(t, "podman-compose", "up", "--detach")
	await(t, "Success", consul(container("a"), "kv", "put", "greeting", "hello")...)
	run(t, "podman", "cp", container("a")+":/consul/ca/ca.crt", ".")
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(run(t, "cat", "ca.crt")))
	https := &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, DisableKeepAlives: true}}
	withToken := func(r *http.Request) { r.Header.Set("X-Consul-Token", token) }

	verify := func() {
		t.Helper()
		await(t, "hello", consul(container("client"), "kv", "get", "-token="+token, "greeting")...)
		refused(t, "Permission denied", consul(container("client"), "kv", "put", "greeting", "changed")...)
		await(t, "health: healthy, failure tolerance 1", consul(container("a"), "status")...)
		for _, port := range []string{"8501", "8502", "8503"} {
			url := "https://127.0.0.1:" + port
			if err := wait.Retry(time.Second/2, deadline, func() error { return checkArmed(get(https, url+"/_status/stores", withToken)) }); err != nil {
				t.Fatalf("%s: %v", url, err)
			}
			if got := get(https, url+"/v1/kv/greeting?raw", withToken); got != "200 hello" {
				t.Errorf("%s with the token: %s", url, got)
			}
			if got := get(https, url+"/v1/kv/greeting?raw", func(*http.Request) {}); !strings.HasPrefix(got, "403 ") {
				t.Errorf("%s without a token: %s", url, got)
			}
		}
	}
	verify()
	for _, service := range services {
		if strings.Contains(logs(container(service)), token) {
			t.Errorf("the log of %s has the token", service)
		}
	}
	run(t, "podman-compose", "down")
	run(t, "podman-compose", "up", "--detach")
	verify()
}

// checkArmed returns an error unless a response of /_status/stores reports that the log can fail over to the side volume.
func checkArmed(response string) error {
	var stores api.NodeStores
	if err := json.Unmarshal([]byte(strings.TrimPrefix(response, "200 ")), &stores); err != nil {
		return fmt.Errorf("%w: %s", err, response)
	}
	status, err := harness.StatusOf(stores)
	if err == nil && !status.Armed {
		err = fmt.Errorf("failover is not armed: %s", response)
	}
	return err
}
