// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package clients

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	consul "github.com/hashicorp/consul/api"

	"github.com/holdfastdb/terraform-provider-holdfast/test/cluster"
)

// TestConsulTemplate checks that consul-template renders a file again when keys change, including after a leader
// change.
func TestConsulTemplate(t *testing.T) {
	c := start(t)
	leader := c.Leader("default")
	at := c.Follower("default")
	dir := t.TempDir()
	from, to := filepath.Join(dir, "in.ctmpl"), filepath.Join(dir, "out")
	source := `{{ key "app/name" }}:{{ range ls "app/hosts" }} {{ .Key }}={{ .Value }}{{ end }}{{ keyOrDefault "app/none" " none" }}`
	if err := os.WriteFile(from, []byte(source), 0o600); err != nil {
		t.Fatal(err)
	}
	kv := client(t, c, at).KV()
	put := func(key, value string) {
		t.Helper()
		must(kv.Put(&consul.KVPair{Key: key, Value: []byte(value)}, nil))(t)
	}
	put("app/name", "orders")
	put("app/hosts/a", "1")
	program := filepath.Join(dir, "consul-template")
	if out, err := exec.CommandContext(t.Context(), "go", "build", "-o", program, "github.com/hashicorp/consul-template").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	cmd := exec.CommandContext(t.Context(), program, "-consul-addr", c.Node(at).HTTPAddr(), "-template", from+":"+to, "-wait", "10ms")
	var log bytes.Buffer
	cmd.Stdout, cmd.Stderr = &log, &log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() {
		_ = cmd.Process.Kill() // it never exits on its own
		if _ = cmd.Wait(); t.Failed() {
			t.Log(log.String())
		}
	}()
	await := func(want string) {
		t.Helper()
		cluster.Eventually(t, want, func() error {
			got, err := os.ReadFile(to)
			if err == nil && string(got) != want {
				err = fmt.Errorf("the file contains %q", got)
			}
			return err
		})
	}
	await("orders: a=1 none")
	put("app/hosts/b", "2")
	await("orders: a=1 b=2 none")
	c.Kill(leader)
	put("app/none", " now")
	await("orders: a=1 b=2 now")
}
