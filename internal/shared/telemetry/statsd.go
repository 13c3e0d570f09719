// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package telemetry

import (
	"context"
	"net"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	metrics "github.com/hashicorp/go-metrics"
)

// DogStatsD is a receiver that takes labels as tags.
type DogStatsD struct {
	// Address is host:port for UDP, or unix://PATH.
	Address string
	// Tags are added to every metric. They are separated by commas.
	Tags string
}

// fullDatagram is the size from which no line is added, so that the last one still fits an Ethernet frame.
const fullDatagram = 1000

// A dialect returns the line for one value, without its newline.
type dialect func(key []string, value float64, kind string, labels []Label) string

var (
	statsdSeparators = strings.NewReplacer(":", "_", " ", "_")
	dogSeparators    = strings.NewReplacer(":", "_", "|", "_", ",", "_", " ", "_", "\n", "_")
)

// statsdLine is the dialect of statsd and statsite, in which the values of labels extend the name.
func statsdLine(key []string, value float64, kind string, labels []Label) string {
	name := strings.Join(key, ".")
	for _, l := range labels {
		name += "." + l.Value
	}
	return statsdSeparators.Replace(name) + ":" + strconv.FormatFloat(value, 'f', 6, 64) + "|" + kind
}

// dialect returns the dialect of Datadog's agent. The agent adds the host as a tag, so it is removed from the names of gauges.
func (d DogStatsD) dialect(names *Names) dialect {
	host := "."
	if name, err := os.Hostname(); err == nil && !names.OmitHostname {
		host = "." + name + "."
	}
	return func(key []string, value float64, kind string, labels []Label) string {
		name := strings.Join(key, ".")
		if kind == "g" {
			name = strings.Replace(name, host, ".", 1)
		}
		var tags []string
		if d.Tags != "" {
			tags = append(tags, d.Tags)
		}
		for _, l := range labels {
			tags = append(tags, l.Name+":"+dogSeparators.Replace(l.Value))
		}
		line := dogSeparators.Replace(name) + ":" + strconv.FormatFloat(value, 'f', 6, 64) + "|" + kind
		if len(tags) > 0 {
			line += "|#" + strings.Join(tags, ",")
		}
		return line
	}
}

// endpoint returns the arguments for dialing the receiver.
func (d DogStatsD) endpoint() (network, address string) {
	if path, ok := strings.CutPrefix(d.Address, "unix://"); ok {
		return "unixgram", path
	}
	return "udp", d.Address
}

// A lineSink sends lines to one receiver. It implements the methods of a sink that a pusher calls. The sinks of go-metrics
// are not used, because they write to Go's standard logger every few seconds while their receiver is down.
type lineSink struct {
	metrics.BlackholeSink
	network, address string
	format           dialect
	lines            chan string // from the pusher to send; lines beyond tapDepth are dropped; never closed
	sending          sync.WaitGroup
}

func startLineSink(ctx context.Context, network, address string, format dialect, log hclog.Logger) *lineSink {
	s := &lineSink{network: network, address: address, format: format, lines: make(chan string, tapDepth)}
	s.sending.Go(func() {
		var logged time.Time
		for {
			err := s.send(ctx)
			if ctx.Err() == nil && time.Since(logged) >= complainEvery {
				logged = time.Now()
				log.Warn("metrics are dropped, because their receiver does not accept them", "address", address, "error", err)
			}
			select {
			case <-ctx.Done():
				return
			case <-time.After(pushEvery):
			}
			for range len(s.lines) { // a receiver that returns would take them for current values
				<-s.lines
			}
		}
	})
	return s
}

// send connects, and sends lines until that fails or ctx is done.
func (s *lineSink) send(ctx context.Context) error {
	conn, err := new(net.Dialer).DialContext(ctx, s.network, s.address)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }() // it buffers nothing
	var datagram []byte
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case line := <-s.lines:
			datagram = append(datagram, line...)
		}
		if len(datagram) < fullDatagram && len(s.lines) > 0 {
			continue
		}
		_ = conn.SetWriteDeadline(time.Now().Add(pushEvery)) // Write reports a closed socket
		if _, err := conn.Write(datagram); err != nil {
			return err
		}
		datagram = datagram[:0]
	}
}

func (s *lineSink) offer(key []string, value float64, kind string, labels []Label) {
	select {
	case s.lines <- s.format(key, value, kind, labels) + "\n":
	default:
	}
}

// SetGaugeWithLabels implements metrics.MetricSink.
func (s *lineSink) SetGaugeWithLabels(key []string, v float32, labels []Label) {
	s.offer(key, float64(v), "g", labels)
}

// SetPrecisionGaugeWithLabels implements metrics.PrecisionGaugeMetricSink.
func (s *lineSink) SetPrecisionGaugeWithLabels(key []string, v float64, labels []Label) {
	s.offer(key, v, "g", labels)
}

// IncrCounterWithLabels implements metrics.MetricSink.
func (s *lineSink) IncrCounterWithLabels(key []string, v float32, labels []Label) {
	s.offer(key, float64(v), "c", labels)
}

// AddSampleWithLabels implements metrics.MetricSink.
func (s *lineSink) AddSampleWithLabels(key []string, v float32, labels []Label) {
	s.offer(key, float64(v), "ms", labels)
}

// Shutdown implements metrics.ShutdownSink. The context of startLineSink must be done.
func (s *lineSink) Shutdown() { s.sending.Wait() }
