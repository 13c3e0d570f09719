// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package clients

import (
	"bufio"
	"bytes"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/test/cluster"
)

// TestPatroni uses Patroni's Consul client to elect a PostgreSQL leader, and to elect another one after the Holdfast
// leader is killed.
func TestPatroni(t *testing.T) {
	const python = "/usr/bin/python3" // the interpreter that sees Debian's packages
	if err := exec.CommandContext(t.Context(), python, "-c", "import patroni.dcs.consul").Run(); err != nil {
		t.Skip("Debian's packages patroni and python3-consul are not installed")
	}
	t.Run("without ACLs", func(t *testing.T) { patroni(t, python, start(t), "") })
	t.Run("with a token", func(t *testing.T) {
		c := start(t)
		patroni(t, python, c, only(t, c, `key_prefix "service/test/" { policy = "write" } session_prefix "" { policy = "write" }`))
	})
}

func patroni(t *testing.T, python string, c *cluster.Cluster, token string) {
	leader := c.Leader("default")
	var addresses []string
	for _, name := range c.Names() {
		if name != leader {
			addresses = append(addresses, c.Node(name).HTTPAddr())
		}
	}
	cmd := exec.CommandContext(t.Context(), python, append([]string{"testdata/members.py"}, addresses...)...)
	cmd.Env = append(os.Environ(), "TOKEN="+token)
	var errs bytes.Buffer
	cmd.Stderr = &errs
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	if line, _ := bufio.NewReader(out).ReadString('\n'); strings.TrimSpace(line) == "ready" {
		c.Kill(leader)
	}
	_, _ = in.Write([]byte("go on\n")) // if the script has exited, Wait reports why
	if err := cmd.Wait(); err != nil {
		t.Errorf("%v\n%s", err, errs.String())
	}
}
