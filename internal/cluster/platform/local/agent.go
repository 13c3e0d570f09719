// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package local

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/supervise"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// Timeouts.
const (
	responseTimeout  = 5 * time.Second // for a running agent's response
	agentGracePeriod = 5 * time.Second // between SIGTERM and SIGKILL for an agent
	killTimeout      = 5 * time.Second // for a process to exit after SIGKILL
)

// readyTimeout limits the wait for a new agent's first response. An agent first locks its binary in memory and hashes it,
// which is slow on a busy machine. An agent that exits is reported immediately.
const readyTimeout = time.Minute

var (
	errAgentEnded  = errors.New("the agent exited")
	errAgentSilent = errors.New("the agent does not respond")
)

// ensureAgent ensures that the node has a responsive agent that runs binary. Any other agent is replaced, and the new
// agent adopts the engine.
func (l *Local) ensureAgent(ctx context.Context, node, binary string, say say) error {
	running, err := l.agents(node)
	if err != nil {
		return err
	}
	if len(running) == 1 && running[0].exe == binary && l.agentResponds(ctx, node, responseTimeout) {
		return nil
	}
	for _, p := range running {
		say("node %s: replacing the agent (pid %d)", node, p.PID)
		if err := stopProcess(ctx, p, agentGracePeriod, killTimeout); err != nil {
			return &problem.Cause{What: fmt.Sprintf("the agent of node %s (pid %d) cannot be replaced", node, p.PID), Err: err, Next: "Stop that process and apply again; the engine keeps running."}
		}
	}
	return l.startAgent(ctx, node, binary, say)
}

func (l *Local) agents(node string) ([]process, error) {
	all, err := l.processes()
	var found []process
	for _, p := range all {
		if p.role == roleAgent && p.node == node {
			found = append(found, p)
		}
	}
	return found, err
}

func (l *Local) agentResponds(ctx context.Context, node string, bound time.Duration) bool {
	ctx, cancel := context.WithTimeout(ctx, bound)
	defer cancel()
	_, err := l.Node(node).Agent().Status(ctx)
	return err == nil
}

// startAgent starts an agent in a new session, so that it outlives this process and its terminal, and waits until it
// responds.
func (l *Local) startAgent(ctx context.Context, node, binary string, say say) error {
	dir := l.nodeDir(node)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	logPath := filepath.Join(dir, "agent.log")
	log, err := os.OpenFile(logPath, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer func() { _ = log.Close() }() // the agent has its own descriptor
	start, err := log.Stat()
	if err != nil {
		return err
	}
	cmd := exec.Command(binary, roleAgent, "-dir", dir)
	cmd.Dir = "/"
	cmd.Env = environment(os.Environ())
	cmd.Stdout, cmd.Stderr = log, log
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := supervise.CloseOnExec(); err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return &problem.Cause{What: "the agent of node " + node + " cannot be started", Err: err, Next: "Check that " + binary + " can be executed: its file system may be mounted noexec."}
	}
	say("node %s: started the agent (pid %d)", node, cmd.Process.Pid)
	ended := make(chan error, 1)        // buffered, so the sender never blocks
	go func() { ended <- cmd.Wait() }() // runs until the agent exits
	bound := time.NewTimer(readyTimeout)
	defer bound.Stop()
	poll := time.NewTicker(10 * time.Millisecond)
	defer poll.Stop()
	for !l.agentResponds(ctx, node, readyTimeout) { // fails immediately until the agent listens
		select {
		case err := <-ended:
			return &problem.Cause{What: "the agent of node " + node + " cannot be started",
				Err: fmt.Errorf("%w: %w; its output:\n%s", errAgentEnded, exitReason(err), logFrom(logPath, start.Size())), Next: "See " + logPath + "."}
		case <-bound.C:
			return &problem.Cause{What: "the agent of node " + node + " cannot be used",
				Err: fmt.Errorf("%w in %s; its output:\n%s", errAgentSilent, readyTimeout, logFrom(logPath, start.Size())), Next: "See " + logPath + ", and apply again."}
		case <-ctx.Done():
			return ctx.Err()
		case <-poll.C:
		}
	}
	say("node %s: the agent is ready", node)
	return nil
}

var errExitedWell = errors.New("exit status 0")

func exitReason(err error) error {
	if err == nil {
		return errExitedWell
	}
	return err
}

// logFrom returns at most the last 2000 bytes that a log has after offset.
func logFrom(path string, offset int64) string {
	b, err := os.ReadFile(path)
	if err != nil || int64(len(b)) < offset {
		return ""
	}
	b = b[offset:]
	return strings.TrimSpace(string(b[max(0, len(b)-2000):]))
}

// environment returns the variables that an agent and its engine inherit: basic system variables and Holdfast's own.
// The rest is dropped because it may contain Terraform's secrets.
func environment(all []string) []string {
	var env []string
	for _, v := range all {
		switch name, _, _ := strings.Cut(v, "="); name {
		case "PATH", "HOME", "LANG", "TZ", "TMPDIR", "GODEBUG", "GOMAXPROCS", "GOMEMLIMIT", "GOTRACEBACK", "GOCOVERDIR":
			env = append(env, v)
		case "HOLDFAST_PROGRESS", "HOLDFAST_BINARY": // for the provider only
		default:
			if strings.HasPrefix(name, "HOLDFAST_") {
				env = append(env, v)
			}
		}
	}
	return env
}
