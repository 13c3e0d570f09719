// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package local

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
	"uuid"

	"github.com/hashicorp/consul/sdk/freeport"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// bound is the timeout of every wait in these tests. It only ends a hang, so it leaves room for a busy machine.
const bound = 2 * time.Minute

// fixture is one cluster of a test.
type fixture struct {
	*Local
	cluster platform.Cluster
	said    *transcript
	user    *syscall.Credential // user of the child process; nil for the current user
}

// transcript collects a run's progress lines.
type transcript struct {
	mu    sync.Mutex
	lines []string
}

func (s *transcript) say(line string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lines = append(s.lines, line)
}

func (s *transcript) take() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	lines := s.lines
	s.lines = nil
	return lines
}

// eachMode runs a test with loop devices, if permitted, and with plain directories.
func eachMode(t *testing.T, test func(t *testing.T, root bool)) {
	t.Run("loop devices", func(t *testing.T) {
		needRoot(t)
		test(t, true)
	})
	t.Run("plain directories", func(t *testing.T) { test(t, false) })
}

func needRoot(t *testing.T) {
	t.Helper()
	if !mayMount() {
		t.Skip("needs root and /dev/loop-control: loop devices are attached and mounted")
	}
	if testing.Short() {
		t.Skip("-short: no loop devices are attached")
	}
}

// newFixture returns a cluster that is not yet created, in its own directory. Anything left of it is removed after the
// test.
func newFixture(t *testing.T, root bool, nodes ...string) *fixture {
	t.Helper()
	place, err := os.MkdirTemp(scratch, "") //nolint:usetesting // what a killed run left is found below scratch
	if err != nil {
		t.Fatal(err)
	}
	f := fixtureIn(t, filepath.Join(place, "c"), root, nodes...)
	t.Cleanup(func() {
		if err := obliterate(place); err != nil {
			t.Error(err)
		}
	})
	return f
}

func fixtureIn(t *testing.T, dir string, root bool, nodes ...string) *fixture {
	t.Helper()
	binary, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	p, err := New(Config{Directory: dir, Root: &root})
	if err != nil {
		t.Fatal(err)
	}
	disk := platform.Disk{SizeBytes: 64 << 20, FileSystem: "ext4"}
	f := &fixture{Local: p.(*Local), said: &transcript{}, cluster: platform.Cluster{
		Name: "orders", ID: uuid.NewV4().String(), Ports: freePorts(t), Stores: []platform.Disk{disk}, SideDisk: disk, Binary: binary,
	}}
	for _, n := range nodes {
		f.cluster.Nodes = append(f.cluster.Nodes, platform.Node{Name: n})
	}
	return f
}

func freePorts(t *testing.T) agentapi.Ports {
	t.Helper()
	ports := freeport.GetN(t, 2)
	return agentapi.Ports{Server: ports[0], HTTP: ports[1]}
}

func (f *fixture) ensure(t *testing.T) map[string]platform.Machine {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), bound)
	defer cancel()
	machines, err := f.Ensure(ctx, f.cluster, f.said.say)
	if err != nil {
		t.Fatalf("ensure: %v\nprogress:\n%s", err, strings.Join(f.said.take(), "\n"))
	}
	return machines
}

// destroy destroys the cluster and checks that nothing is left.
func (f *fixture) destroy(t *testing.T) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), bound)
	defer cancel()
	if err := f.Destroy(ctx, f.cluster.ID, f.said.say); err != nil {
		t.Fatalf("destroy: %v\nprogress:\n%s", err, strings.Join(f.said.take(), "\n"))
	}
	f.nothingLeft(t)
}

func (f *fixture) nothingLeft(t *testing.T) {
	t.Helper()
	left := leftovers(f.dir)
	if _, err := os.Lstat(f.dir); !errors.Is(err, os.ErrNotExist) {
		left = append(left, fmt.Sprintf("files: %q", tree(t, f.dir)))
	}
	if len(left) > 0 {
		t.Fatalf("left behind:\n%s", strings.Join(left, "\n"))
	}
}

// start sends a node its spec and waits until its engine is running.
func (f *fixture) start(t *testing.T, machines map[string]platform.Machine, node string) agentapi.Status {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), bound)
	defer cancel()
	m := machines[node]
	spec := &agentapi.Spec{
		Version: 1, Cluster: agentapi.Cluster{Name: f.cluster.Name, ID: f.cluster.ID},
		Node: node, BindAddress: m.Address, Ports: f.cluster.Ports, SideDisk: &agentapi.SideDisk{Path: m.SideDisk.Path},
	}
	for _, n := range f.cluster.Nodes {
		spec.Servers = append(spec.Servers, agentapi.Server{Name: n.Name, Address: net.JoinHostPort(machines[n.Name].Address, fmt.Sprint(f.cluster.Ports.Server)), Voter: true})
	}
	for _, s := range m.Stores {
		spec.Stores = append(spec.Stores, agentapi.StoreSpec{Path: s.Path, Device: s.Device})
	}
	agent := f.Node(node).Agent()
	if res, err := agent.PutSpec(ctx, spec, nil); err != nil || len(res.Problems) > 0 {
		t.Fatalf("put spec: %+v %v", res, err)
	}
	return f.running(t, node)
}

// running waits until a node's engine is running.
func (f *fixture) running(t *testing.T, node string) agentapi.Status {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), bound)
	defer cancel()
	for ; ; time.Sleep(10 * time.Millisecond) {
		st, err := f.Node(node).Agent().Status(ctx)
		if err == nil && st.Engine.State == agentapi.EngineRunning {
			return st
		}
		if ctx.Err() != nil {
			t.Fatalf("the engine of %s does not run: %+v %v", node, st, err)
		}
	}
}

// runDoomed creates or destroys the cluster in a child process that is killed at step killAt, or never if killAt is 0.
// It returns the child's output and whether it was killed.
func (f *fixture) runDoomed(t *testing.T, destroy bool, killAt int) (said string, killed bool) {
	t.Helper()
	c, err := json.Marshal(f.cluster)
	if err != nil {
		t.Fatal(err)
	}
	b, err := json.Marshal(order{Config: f.cfg, Cluster: c, Destroy: destroy, KillAt: killAt})
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), f.cluster.Binary)
	cmd.Env = append(os.Environ(), doomedVariable+"="+string(b))
	cmd.Dir = "/"
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: f.user}
	out, err := cmd.CombinedOutput()
	if err == nil {
		return string(out), false
	}
	if ws, ok := cmd.ProcessState.Sys().(syscall.WaitStatus); !ok || ws.Signal() != syscall.SIGKILL {
		t.Fatalf("the child failed instead of being killed: %v\n%s", err, out)
	}
	return string(out), true
}

// doomed is the main function of the child process.
func doomed(text string) int {
	if text == bystander {
		time.Sleep(time.Hour) // until it is killed
	}
	var o order
	var c platform.Cluster
	err := json.Unmarshal([]byte(text), &o)
	if err == nil {
		err = json.Unmarshal(o.Cluster, &c)
	}
	var p platform.Platform
	if err == nil {
		p, err = New(o.Config)
	}
	if err == nil {
		step := 0
		progress := func(line string) {
			fmt.Println(line)
			if step++; step == o.KillAt {
				_ = syscall.Kill(os.Getpid(), syscall.SIGKILL)
				select {} // wait for the signal
			}
		}
		if o.Destroy {
			err = p.Destroy(context.Background(), c.ID, progress)
		} else {
			_, err = p.Ensure(context.Background(), c, progress)
		}
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return 0
}

// failure fails the test unless err is a complete *problem.Cause that wraps want and contains all words.
func failure(t *testing.T, err, want error, words ...string) {
	t.Helper()
	e, ok := errors.AsType[*problem.Cause](err)
	if !ok {
		t.Fatalf("%v (%T), want a *problem.Cause", err, err)
	}
	if want != nil && !errors.Is(err, want) {
		t.Errorf("%v, want %v", err, want)
	}
	if e.What == "" || e.Err == nil || e.Next == "" {
		t.Errorf("what %q, why %v, next %q: want all three set", e.What, e.Err, e.Next)
	}
	for _, w := range words {
		if !strings.Contains(err.Error(), w) {
			t.Errorf("%q does not contain %q", err, w)
		}
	}
}
