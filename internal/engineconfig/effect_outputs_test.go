// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package engineconfig_test

import (
	"bufio"
	"fmt"
	"net"
	"regexp"
	"strings"
	"sync"
)

// A metricsReceiver has the last line of each metric that it has received.
type metricsReceiver struct{ lines sync.Map }

func (r *metricsReceiver) add(text string) {
	for line := range strings.Lines(text) {
		name, _, _ := strings.Cut(line, ":")
		r.lines.Store(name, line)
	}
}

func (r *metricsReceiver) view() (text string) {
	for _, line := range r.lines.Range {
		text += line.(string)
	}
	return text
}

func (l *lab) listenStatsD() (address string, received view) {
	conn, err := net.ListenPacket("udp", "127.0.0.1:0")
	l.must(err)
	l.Cleanup(func() { _ = conn.Close() })
	r := new(metricsReceiver)
	go func() {
		for buffer := make([]byte, 1<<16); ; {
			n, _, err := conn.ReadFrom(buffer)
			if err != nil {
				return
			}
			r.add(string(buffer[:n]))
		}
	}()
	return conn.LocalAddr().String(), r.view
}

func (l *lab) listenStatsite() (address string, received view) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	l.must(err)
	l.Cleanup(func() { _ = listener.Close() })
	r := new(metricsReceiver)
	go func() {
		conn, err := listener.Accept()
		if err != nil {
			return
		}
		defer func() { _ = conn.Close() }()
		for lines := bufio.NewScanner(conn); lines.Scan(); {
			r.add(lines.Text() + "\n")
		}
	}()
	return listener.Addr().String(), r.view
}

// observeOutputs runs a server and a client node that write log files into their data directories, and push metrics.
func observeOutputs(l *lab) {
	statsd, fromServer := l.listenStatsD()
	statsite, fromClient := l.listenStatsite()
	dog, tagged := l.listenStatsD()
	s, c := l.newEngine(), l.newEngine()
	s.start(fmt.Sprintf(`node_name = "s" log_json = true log_file = "$DIR/data/s.log" log_rotate_bytes = 1 log_rotate_max_files = 2
		telemetry { statsd_address = %q prefix_filter = ["-consul.runtime"] disable_hostname = true }`, statsd))
	c.start(fmt.Sprintf(`server = false node_name = "c" retry_join = ["%s:$SERVER"] log_file = "$DIR/data/logs/" log_rotate_duration = "1ms"
		telemetry { statsite_address = %q metrics_prefix = "edge" dogstatsd_addr = %q dogstatsd_tags = ["env:test"] }`, s.ip, statsite, dog))
	s.ready()
	c.ready()

	s.shows("log_json log_file", s.file("data/s.log"), `^\{"@level":.*"@message":`)
	s.await(s.log, `^\{"@level":`)
	s.shows("log_rotate_bytes log_rotate_max_files", s.files("data/s*.log"), `^(s-\d{19}\.log \d+\n){2}s\.log \d+\n$`)
	reloaded := func() string { return c.put("/v1/agent/reload", "")() + c.files("data/logs/*")() } // a reload logs a line
	c.shows("log_rotate_duration", reloaded, `^200 consul-\d{19}\.log`)

	written := func() string {
		return c.put("/v1/kv/k", "v")() + lacks(fromServer, "consul.raft.commitTime:", "consul.runtime.")()
	}
	s.shows("telemetry.statsd_address", written, `^200 true\s*true$`)
	counted := func() string { return c.put("/v1/kv/k", "v")() + fromServer() } // a datagram may be lost
	s.await(counted, regexp.QuoteMeta("consul.raft.apply:")+`[\d.]+\|c`)
	c.shows("telemetry.dogstatsd_addr", tagged, `edge\.runtime\.num_goroutines:[\d.]+\|g`)
	timed := func() string { return c.put("/v1/kv/k", "v")() + tagged() }
	c.shows("telemetry.dogstatsd_tags", timed, `edge\.http\.request:[\d.]+\|ms\|#env:test,kind:kv_write`)
	c.shows("telemetry.statsite_address", fromClient, `edge\.\S+\.runtime\.num_goroutines:[\d.]+\|g`)
}
