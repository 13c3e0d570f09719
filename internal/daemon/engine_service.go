// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package daemon

import (
	"fmt"
	"net"
	"os"
	"strconv"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
)

// writePIDFile writes the process ID to path, unless that is empty, and returns a function that removes the file.
func writePIDFile(path string, log hclog.Logger) (remove func()) {
	if path == "" {
		return func() {}
	}
	if err := os.WriteFile(path, []byte(strconv.Itoa(os.Getpid())), 0o644); err != nil {
		log.Error("cannot write pid_file", "error", err)
		return func() {}
	}
	return func() { _ = os.Remove(path) } // the next start overwrites it
}

// notifyReady completes the start of a systemd unit of Type=notify, such as the one in Consul's packages.
func notifyReady(env *command.Env, log hclog.Logger) { notify(env, log, "READY=1") }

// extendStartTimeout keeps systemd from killing an engine of Type=notify until stop is called. Replaying the journal of a
// long stall can exceed TimeoutStartSec, and the engine has its own timeout for when a disk makes no progress.
func extendStartTimeout(env *command.Env, log hclog.Logger) (stop func()) {
	const interval = 10 * time.Second
	done := make(chan struct{}) // closed by stop
	var extending sync.WaitGroup
	extending.Go(func() {
		for {
			select {
			case <-time.After(interval):
				notify(env, log, fmt.Sprintf("EXTEND_TIMEOUT_USEC=%d", 3*interval.Microseconds()))
			case <-done:
				return
			}
		}
	})
	return func() {
		close(done)
		extending.Wait()
	}
}

func notify(env *command.Env, log hclog.Logger, state string) {
	socket := env.Getenv("NOTIFY_SOCKET")
	if socket == "" {
		return
	}
	conn, err := net.Dial("unixgram", socket)
	if err == nil {
		defer conn.Close()
		_, err = conn.Write([]byte(state))
	}
	if err != nil {
		log.Warn("cannot notify systemd", "error", err)
	}
}
