// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package logs routes a process's log to files, standard error, syslog, HTTP and Fluentd. It is configured by a
// logs.yaml in the style of CockroachDB's.
//
// A log call never blocks on a disk or network, whatever the configuration. Every sink has its own queue, bounded in
// bytes, and one goroutine that drains it. A log call only enqueues its line. An unbuffered file, which CockroachDB
// writes synchronously, is written as soon as the sink's goroutine can.
//
//	log call ─▶ hclog ─┬─ text ─▶ queue ─▶ goroutine ─▶ file
//	                   ├─ text ─▶ queue ─▶ goroutine ─▶ standard error
//	                   └─ JSON ─▶ queue ─▶ goroutine ─▶ HTTP server
//
// If a queue is full because a disk hangs or a server is unreachable, it drops its oldest lines to make space, so the
// newest lines survive a hang. Dropped lines are counted in log.messages.dropped, and the first line after the gap
// reports their number. Each sink preserves the order of lines. A sink's failure is logged to the other sinks. A
// network sink retries a batch for half a minute before it drops it. A file or standard error makes three attempts.
//
// With buffering, lines are written when flush-trigger-size bytes are queued or the oldest line reaches max-staleness.
// Queued and in-flight lines together count against max-buffer-size. "buffering: NONE" writes each line immediately and
// queues up to 10MiB. buffered-writes is an older setting that buffers for one second or 256KiB. As in CockroachDB, the
// two settings are mutually exclusive.
//
// [Logs.Problems] reports a blocked write to a file or to standard error. If one write to a file takes longer than
// Options.MaxSync, the other sinks receive an error. Unless Options.Tolerate prevents it, the process then exits, after
// giving those sinks at most two seconds. Standard error never causes an exit.
//
// A file group writes holdfast.log in its dir, or holdfast-GROUP.log if it is not called default. At max-file-size, the
// file is rotated to holdfast.TIME.log. The oldest rotated files are deleted while the group exceeds max-group-size.
// Files are accessible only to their owner unless file-permissions is set, and so are new directories. Nothing is
// synced, so a written line survives a crash of the process but not of the machine.
//
// Consul's log_file is one more file, with Consul's names for rotated files and its limits on them. See [Config.AddOptions].
//
// The differences from CockroachDB are:
//
//   - The only channels are all and audit, and nothing is redacted.
//   - dir defaults to "logs" next to logs.yaml. The log must not create anything in a store, whose disk may not be
//     mounted.
//   - Standard error stays enabled unless sinks.stderr.filter is NONE.
//   - The level in the engine's configuration decides what is logged. A filter can only restrict it further.
//
// The Go runtime writes crash reports directly to standard error, bypassing this package.
package logs
