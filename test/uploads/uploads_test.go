// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && programs

// Package uploads sends the local files of steps to real agents through OpenSSH's server. Its benchmark compares that with
// scp and tar; see contributing/benchmarks.md.
package uploads

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/sdk/freeport"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agent"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/provision/upload"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/sshhost"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/sshhost/sshdtest"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/harness"
	"github.com/holdfastdb/terraform-provider-holdfast/test/terraform"
	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

func TestMain(m *testing.M) {
	sshdtest.Setup()
	os.Exit(m.Run())
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// A machine is an sshd and an agent whose engine is stopped.
type machine struct {
	*sshdtest.Server

	binary, node string
	agent        *harness.Process
	spec         agentapi.Spec
}

func newMachine(t testing.TB) *machine {
	// Without forwarding, the agent is reached through holdfast agent connect, as it is for every user but root.
	lines := []string{"AllowStreamLocalForwarding no", "Subsystem sftp internal-sftp"}
	m := &machine{binary: terraform.Built(t), Server: sshdtest.Start(t, sshdtest.Options{Lines: lines})}
	m.node = filepath.Join(m.Dir, "node")
	var err error
	m.agent, err = harness.Start([]string{m.binary, "agent", "-dir", m.node}, harness.Options{Log: filepath.Join(m.Dir, "agent.log")})
	must(t, err)
	t.Cleanup(m.agent.Stop)
	must(t, wait.Retry(10*time.Millisecond, time.Minute, func() error {
		_, err := agentapi.NewClient(m.socket()).Stop(t.Context())
		return err
	}))
	ports := freeport.GetN(t, 2)
	m.spec = agentapi.Spec{Cluster: agentapi.Cluster{Name: "uploads", ID: "6f2d1c9e-7a53-4c1e-9a55-0f5b3d1c2e4f"}, Node: "a", Ports: agentapi.Ports{Server: ports[0], HTTP: ports[1]},
		Servers: []agentapi.Server{{Name: "a", Address: fmt.Sprint("127.0.0.1:", ports[0]), Voter: true}}, Stores: []agentapi.StoreSpec{{Path: filepath.Join(m.node, "data")}}}
	_, err = agentapi.NewClient(m.socket()).PutSpec(t.Context(), &m.spec, nil)
	must(t, err)
	return m
}

func (m *machine) socket() string { return filepath.Join(m.node, agent.SocketName) }

// apply logs in at port, and makes the requests of an apply for a step that uploads source to path. Each path has its own step.
func (m *machine) apply(ctx context.Context, port int, source *upload.Source, path string) (err error) {
	host, err := sshhost.New(sshhost.Config{
		Endpoint: sshhost.Endpoint{User: m.User, Address: "127.0.0.1", Port: port, Key: sshhost.Key{PEM: m.Key.PEM}, HostKey: sshhost.HostKey{Given: []string{m.HostKeys[0].Line()}}},
		Bridge:   func(socket string) []string { return []string{m.binary, "agent", "connect", socket} },
	})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, host.Close()) }()
	client := agentapi.NewClientWithDialer(func(ctx context.Context) (net.Conn, error) { return host.DialUnix(ctx, m.socket()) })
	spec := m.spec
	spec.Provision = []agentapi.Step{{Name: filepath.Base(path), SHA256: source.Sum, File: &agentapi.FileStep{Source: "local", Path: path}}}
	would, err := client.DryRun(ctx, &spec, nil)
	if err != nil || !slices.ContainsFunc(would.Operations, func(o agentapi.Operation) bool { return o.Part == agentapi.PartProvision }) {
		return err
	}
	if err := source.Send(ctx, upload.ToAgent(client, spec.Provision[0]), func(string) {}); err != nil {
		return err
	}
	res, err := client.PutSpec(ctx, &spec, nil)
	for converging := res.Converging; err == nil && converging; {
		time.Sleep(100 * time.Millisecond) // each request starts a process, which competes with the step
		var st agentapi.Status
		st, err = client.Status(ctx)
		converging, res.Problems = st.Converging != nil, st.Problems
	}
	if err == nil && len(res.Problems) > 0 {
		err = fmt.Errorf("%+v", res.Problems)
	}
	return err
}

// generate writes files of random bytes, a hundred in each directory.
func generate(t testing.TB, dir string, count int, size int64) {
	random := rand.NewChaCha8([32]byte{})
	for i := range count {
		name := fmt.Sprintf("%s/%03d/%05d", dir, i/100, i)
		must(t, os.MkdirAll(filepath.Dir(name), 0o755))
		f, err := os.Create(name)
		must(t, err)
		_, err = io.CopyN(f, random, size)
		must(t, errors.Join(err, f.Close()))
	}
}

// read hashes the content of a directory.
func read(t testing.TB, dir string) *upload.Source {
	t.Helper()
	source, err := upload.Read(t.Context(), agentapi.Step{File: &agentapi.FileStep{Source: dir + "/"}})
	must(t, err)
	return source
}

// TestTraffic counts the bytes on the network. Only what the machine lacks is sent, also after a broken connection.
func TestTraffic(t *testing.T) {
	const size = 1 << 20
	m, local := newMachine(t), filepath.Join(t.TempDir(), "local")
	relay, remote := sshdtest.StartRelay(t, 0, m.Port), filepath.Join(m.Dir, "remote")
	generate(t, local, 4, size)
	applies := func(what string, files int64) {
		t.Helper()
		relay.Up.Store(0)
		must(t, m.apply(t.Context(), relay.Port, read(t, local), remote))
		if got := relay.Up.Load(); got/size != files {
			t.Errorf("%s: %d bytes were sent, want %d files", what, got, files)
		}
		if read(t, remote).Sum != read(t, local).Sum {
			t.Errorf("%s: the directories differ", what)
		}
	}
	relay.Budget.Store(size * 7 / 2)
	if err := m.apply(t.Context(), relay.Port, read(t, local), remote); !errors.Is(err, problem.ErrAgentUnreachable) {
		t.Fatalf("with a broken connection: %v", err)
	}
	var kept []string
	wait.Within(t, time.Minute, "the agent keeps the files that have arrived", func() bool {
		kept, _ = filepath.Glob(m.node + "/provision/uploads/remote/received-*/*")
		return len(kept) > 0
	})
	applies("after a broken connection", int64(4-len(kept)))
	applies("unchanged", 0)
	must(t, os.Truncate(remote+"/000/00002", 1))
	applies("after drift", 1)
	must(t, os.Truncate(local+"/000/00000", size+1))
	applies("after an edit", 1)

	// The agent's refusal reaches a sender that is still writing.
	source := read(t, local)
	must(t, os.WriteFile(local+"/000/00000", make([]byte, size+1), 0o644))
	if err := m.apply(t.Context(), m.Port, source, remote+"-2"); err == nil || !strings.Contains(err.Error(), "changed since it was hashed") {
		t.Errorf("with a file that changes: %v", err)
	}
}
