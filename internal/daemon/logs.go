// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package daemon

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/engineconfig"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/logs"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/profile"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/telemetry"
)

const logMaxSyncVariable = "HOLDFAST_LOG_MAX_SYNC_DURATION"

// logFlushTimeout is how long an exiting engine waits for its log sinks to flush. After that, it abandons a hung disk or a
// blocked standard error.
const logFlushTimeout = time.Second

// logsHelp is appended to the help of the commands that run an engine.
const logsHelp = `Logs go to standard error, to log_file, to syslog with enable_syslog and syslog_facility, and to the
sinks in logs.yaml, which uses CockroachDB's keys:

  file-defaults:
    dir: /var/log/holdfast        # default: "logs" next to this file
    max-file-size: 10MiB          # holdfast.log is rotated at this size
    max-group-size: 100MiB        # total of all files; 0 keeps everything
    file-permissions: 600
    filter: INFO                  # TRACE | DEBUG | INFO | WARNING | ERROR | NONE
    format: text                  # or json
    channels: all                 # or audit: denied requests and ACL changes only
    buffered-writes: false
    buffering:                    # or NONE: write each line immediately
      max-staleness: 1s
      flush-trigger-size: 256KiB
      max-buffer-size: 50MiB
  sinks:
    file-groups: {default: {}, errors: {filter: ERROR}}
    stderr: {filter: WARNING}
    syslog-servers: {machine: {net: unix}, far: {net: tcp, address: "host:514"}}
    http-servers: {lake: {address: "https://host/path", timeout: 2s, headers: {}}}
    fluent-servers: {fluentd: {address: "host:5170"}}

syslog-defaults, http-defaults and fluent-defaults set the defaults of those sinks. Logging never
blocks on a disk or a server, in any configuration. When a sink's buffer is full, the oldest
messages are dropped, counted (log.messages.dropped) and reported in the log. SIGHUP reloads
logs.yaml and reopens the files.

If one write to a log file takes longer than 20s, or 40s with wal_failover, the engine logs an error
to the other sinks and keeps serving. A server exits instead if the cluster setting
storage.max_sync_exit is "always". Standard error and log_file are exempt.

Environment: if HOLDFAST_LOG_MAX_SYNC_DURATION is set, it replaces that limit, and the engine always
exits when a write exceeds it. 0 disables the limit.`

// openLogs opens the log sinks of an engine. From here on, writes to standard error do not block, including the
// command's final error message.
//
// The channel receives one error if a log file stalls and the policy requires an exit. The receiver must shut the
// engine down gracefully. If that takes too long, the process exits.
func openLogs(env *command.Env, c *engineconfig.Config, policy *logStallPolicy) (*logs.Logs, <-chan error, error) {
	sinks, err := readLogs(c)
	if err != nil {
		return nil, nil, err
	}
	limit, err := logMaxSync(env, c)
	if err != nil {
		return nil, nil, err
	}
	stalled := make(chan error, 1) // written at most once, by Fatal
	l, err := logs.Open(sinks, logs.Options{
		Name: "holdfast", Level: hclog.LevelFromString(c.Log.Level), Stderr: env.Stderr, Metrics: telemetry.Process(),
		MaxSync: limit, Tolerate: policy.tolerate, Fatal: func(err error) {
			stalled <- err
			time.AfterFunc(shutdownTimeout+2*time.Second, func() { os.Exit(command.ExitFailed) })
		},
	})
	if err != nil {
		return nil, nil, err
	}
	l.Capture()
	env.Stderr = l.Stderr()
	env.FlushLogs = func() {
		ctx, cancel := context.WithTimeout(context.Background(), logFlushTimeout)
		defer cancel()
		_ = l.Close(ctx) // no log remains to report the error
	}
	return l, stalled, nil
}

// readLogs returns the sinks of a configuration. It reads logs.yaml, if there is one, and adds its sinks to c.Running
// and its warnings to c.Warnings.
func readLogs(c *engineconfig.Config) (sinks *logs.Config, err error) {
	sinks = logs.Default()
	if c.LogConfigFile != "" {
		if sinks, err = logs.Read(c.LogConfigFile); err != nil {
			return nil, err
		}
		if c.Running != nil {
			maps.Copy(c.Running.Values, sinks.Values())
		}
	}
	warnings, err := sinks.AddOptions(&c.Options)
	if c.EnableSyslog {
		program := "holdfast"
		if c.Review.Profile == profile.Consul { // the rules of syslog daemons select by this name
			program = profile.ConsulName
		}
		err = cmp.Or(err, sinks.AddSyslog(program, c.SyslogFacility))
	}
	c.Warnings = append(c.Warnings, warnings...)
	return sinks, err
}

// logMaxSync returns the time limit for one write to a log file. Zero disables the limit.
func logMaxSync(env *command.Env, c *engineconfig.Config) (time.Duration, error) {
	v := env.Getenv(logMaxSyncVariable)
	switch {
	case v == "" && c.WALFailover.Mode == "disabled":
		return 20 * time.Second, nil
	case v == "":
		return 40 * time.Second, nil
	}
	d, err := time.ParseDuration(v)
	if err != nil || d < 0 {
		return 0, &problem.Cause{What: "an environment variable is invalid", Why: fmt.Sprintf("%s = %q: not a duration", logMaxSyncVariable, v),
			Next: "Use a number and a unit, such as 20s or 40s; 0s disables the limit.", Field: logMaxSyncVariable}
	}
	return d, nil
}
