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

// A dogSink implements the methods of a sink that a pusher calls.
type dogSink struct {
	metrics.BlackholeSink
	to DogStatsD
	// host is the part of a gauge's name to remove, because Datadog's agent adds the host as a tag.
	host    string
	lines   chan string // from the pusher to send; lines beyond tapDepth are dropped; never closed
	sending sync.WaitGroup
}

func startDogSink(ctx context.Context, to DogStatsD, names *Names, log hclog.Logger) *dogSink {
	d := &dogSink{to: to, host: ".", lines: make(chan string, tapDepth)}
	if host, err := os.Hostname(); err == nil && !names.OmitHostname {
		d.host = "." + host + "."
	}
	d.sending.Go(func() {
		failures := complaints{log: log, address: to.Address}
		for {
			if err := d.send(ctx); ctx.Err() == nil {
				failures.Warn("", "error", err)
			}
			select {
			case <-ctx.Done():
				return
			case <-time.After(pushEvery):
			}
		}
	})
	return d
}

// send connects, and sends lines until that fails or ctx is done.
func (d *dogSink) send(ctx context.Context) error {
	network := "udp"
	address, unix := strings.CutPrefix(d.to.Address, "unix://")
	if unix {
		network = "unixgram"
	}
	conn, err := new(net.Dialer).DialContext(ctx, network, address)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }() // it buffers nothing
	var datagram []byte
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case line := <-d.lines:
			datagram = append(datagram, line...)
		}
		if len(datagram) < fullDatagram && len(d.lines) > 0 {
			continue
		}
		_ = conn.SetWriteDeadline(time.Now().Add(pushEvery)) // Write reports a closed socket
		if _, err := conn.Write(datagram); err != nil {
			return err
		}
		datagram = datagram[:0]
	}
}

var dogSeparators = strings.NewReplacer(":", "_", "|", "_", ",", "_", " ", "_", "\n", "_")

func (d *dogSink) offer(key []string, value float64, kind string, labels []Label) {
	name := strings.Join(key, ".")
	if kind == "g" {
		name = strings.Replace(name, d.host, ".", 1)
	}
	var tags []string
	if d.to.Tags != "" {
		tags = append(tags, d.to.Tags)
	}
	for _, l := range labels {
		tags = append(tags, l.Name+":"+dogSeparators.Replace(l.Value))
	}
	line := dogSeparators.Replace(name) + ":" + strconv.FormatFloat(value, 'f', 6, 64) + "|" + kind
	if len(tags) > 0 {
		line += "|#" + strings.Join(tags, ",")
	}
	select {
	case d.lines <- line + "\n":
	default:
	}
}

// SetGaugeWithLabels implements metrics.MetricSink.
func (d *dogSink) SetGaugeWithLabels(key []string, v float32, labels []Label) {
	d.offer(key, float64(v), "g", labels)
}

// SetPrecisionGaugeWithLabels implements metrics.PrecisionGaugeMetricSink.
func (d *dogSink) SetPrecisionGaugeWithLabels(key []string, v float64, labels []Label) {
	d.offer(key, v, "g", labels)
}

// IncrCounterWithLabels implements metrics.MetricSink.
func (d *dogSink) IncrCounterWithLabels(key []string, v float32, labels []Label) {
	d.offer(key, float64(v), "c", labels)
}

// AddSampleWithLabels implements metrics.MetricSink.
func (d *dogSink) AddSampleWithLabels(key []string, v float32, labels []Label) {
	d.offer(key, float64(v), "ms", labels)
}

// Shutdown implements metrics.ShutdownSink. The context of startDogSink must be done.
func (d *dogSink) Shutdown() { d.sending.Wait() }
