// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package logs

import (
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/go-hclog"
)

// Config is the complete, validated configuration of all sinks.
type Config struct {
	Stderr Sink
	Files  []File
	Syslog []Syslog
	HTTP   []HTTP
	Fluent []Fluent
}

// Format is how a line is written.
type Format string

// The formats.
const (
	Text Format = "text" // as hclog writes it
	JSON Format = "json" // one object a line, with every field
)

// Sink holds the settings that are common to all kinds of sinks.
type Sink struct {
	// Name is the sink's path in logs.yaml without "sinks.", such as "file-groups.default".
	Name string
	// Filter is the lowest level that the sink accepts. hclog.Off accepts nothing.
	Filter    hclog.Level
	Format    Format
	Buffering Buffering
	// AuditOnly limits the sink to the audit log, which it gets at every log level.
	AuditOnly bool
}

// Buffering controls when lines are written and how many bytes are queued until then.
type Buffering struct {
	MaxStaleness     time.Duration // 0 writes immediately
	FlushTriggerSize int64         // 0 writes immediately
	MaxBufferSize    int64         // never 0
}

// File is one element of file-groups.
type File struct {
	Sink
	Dir           string
	MaxFileSize   int64 // 0 disables rotation
	MaxGroupSize  int64 // 0 keeps all files
	Permissions   os.FileMode
	BufferedWrite bool

	// consul is set for log_file, which is not in logs.yaml.
	consul *consulFile
}

// Syslog is one element of syslog-servers: RFC 5424 over udp, tcp (RFC 6587's
// octet counting) or a unix socket.
type Syslog struct {
	Sink
	Net, Address string
	Facility     int

	// program is set for enable_syslog, which is not in logs.yaml. It selects the format of syslog(3).
	program string
}

// HTTP is one element of http-servers. It sends one POST per batch, with newline-delimited records.
type HTTP struct {
	Sink
	Address string
	Timeout time.Duration
	Headers map[string]string
}

// Fluent is one element of fluent-servers: lines of JSON with a tag over TCP.
type Fluent struct {
	Sink
	Net, Address string
}

const (
	kib = 1 << 10
	mib = 1 << 20

	// unbufferedSize is how much an unbuffered sink queues while it cannot write.
	unbufferedSize = 10 * mib
)

// Default buffering. The values for files come from CockroachDB's guide to WAL failover, and those for servers from its
// logging defaults.
var (
	unbuffered      = Buffering{MaxBufferSize: unbufferedSize}
	fileBuffering   = Buffering{time.Second, 256 * kib, 50 * mib}
	serverBuffering = Buffering{5 * time.Second, mib, 50 * mib}
)

// Default returns the configuration of a process without a logs.yaml: text to standard error.
func Default() *Config { return &Config{Stderr: defaultStderr()} }

func defaultStderr() Sink {
	return Sink{Name: "stderr", Filter: hclog.Trace, Format: Text, Buffering: unbuffered}
}

// defaultFile returns the defaults of a file group, for a logs.yaml in the directory base.
func defaultFile(base string) File {
	return File{
		Sink: Sink{Filter: hclog.Trace, Format: Text, Buffering: unbuffered},
		Dir:  filepath.Join(base, "logs"), MaxFileSize: 10 * mib, MaxGroupSize: 100 * mib, Permissions: 0o600,
	}
}

func defaultServer() Sink {
	return Sink{Filter: hclog.Trace, Format: JSON, Buffering: serverBuffering}
}

// fileName returns the name of a group's file without its extension.
func fileName(group string) string {
	if group == defaultGroup {
		return "holdfast"
	}
	return "holdfast-" + group
}

const defaultGroup = "default"

// auditChannel is the name of the audit logger, and of its channel in logs.yaml.
const auditChannel = "audit"
