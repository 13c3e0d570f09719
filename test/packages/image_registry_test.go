// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && programs

package packages

import (
	"fmt"
	"net"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/bcrypt"

	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

const (
	// registryAddress is free, because the sandbox has its own network.
	registryAddress  = "127.0.0.1:5000"
	registryUser     = "workflow"
	registryPassword = "temporary"
)

const registryConfig = `version: 0.1
log: {level: error, accesslog: {disabled: true}}
storage: {filesystem: {rootdirectory: %q}}
auth: {htpasswd: {realm: rehearsal, path: %q}}
http: {addr: %q}
`

// serveImages starts Debian's docker-registry, which requires a login.
func serveImages(t *testing.T) {
	t.Helper()
	dir := t.TempDir()
	hash, err := bcrypt.GenerateFromPassword([]byte(registryPassword), bcrypt.MinCost)
	if err != nil {
		t.Fatal(err)
	}
	users := filepath.Join(dir, "users")
	write(t, users, registryUser+":"+string(hash)+"\n")
	config := filepath.Join(dir, "config.yml")
	write(t, config, fmt.Sprintf(registryConfig, filepath.Join(dir, "storage"), users, registryAddress))

	cmd := exec.CommandContext(t.Context(), "docker-registry", "serve", config)
	var log strings.Builder
	cmd.Stderr = &log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Wait() // the end of the test's context has killed it
		if t.Failed() {
			t.Log(log.String())
		}
	})
	err = wait.Retry(100*time.Millisecond, time.Minute, func() error {
		conn, err := net.Dial("tcp", registryAddress)
		if err != nil {
			return err
		}
		return conn.Close()
	})
	if err != nil {
		t.Fatal(err)
	}
}
