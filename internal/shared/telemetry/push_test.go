// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package telemetry

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	metrics "github.com/hashicorp/go-metrics"
)

// A receiver passes on what is pushed, and blocks until the test takes it.
type receiver struct {
	*metrics.BlackholeSink
	lines chan string
}

func (r receiver) take(kind string, key []string, value any, labels []Label) {
	r.lines <- fmt.Sprint(kind, " ", strings.Join(key, "."), " ", labels, " ", value)
}

func (r receiver) SetPrecisionGauge([]string, float64) {}

func (r receiver) SetPrecisionGaugeWithLabels(key []string, value float64, labels []Label) {
	r.take("gauge", key, value, labels)
}

func (r receiver) IncrCounterWithLabels(key []string, value float32, labels []Label) {
	r.take("counter", key, value, labels)
}

func (r receiver) AddSampleWithLabels(key []string, value float32, labels []Label) {
	r.take("sample", key, value, labels)
}

func TestPush(t *testing.T) {
	host, err := os.Hostname()
	if err != nil {
		t.Fatal(err)
	}
	for _, tc := range []struct {
		names Names
		want  []string
	}{
		{Names{}, []string{
			"counter consul.a.count [{k v}] 3", "gauge consul." + host + ".a.level [] 4", "gauge consul." + host + ".a.level [] 4",
			"sample consul.b.time [] 5", "sample consul.b.time [] 6",
		}},
		{Names{Prefix: "edge", OmitHostname: true, Rules: []string{"+edge.a.l"}, ExcludeOthers: true}, []string{
			"gauge edge.a.level [] 4", "gauge edge.a.level [] 4",
		}},
	} {
		synctest.Test(t, func(t *testing.T) {
			s, r := New(), receiver{lines: make(chan string, 100)}
			count := s.Counter("a.count", Label{Name: "k", Value: "v"})
			count.Add(100)
			ctx, stop := context.WithCancel(t.Context())
			go func() {
				defer close(r.lines)
				s.pushTo(ctx, metrics.FanoutSink{r}, tc.names)
			}()
			synctest.Wait()
			count.Add(1)
			count.Add(2)
			s.Gauge("a.level").Set(4)
			s.Sample("b.time").Add(5)
			s.Sample("b.time").Add(6)
			time.Sleep(2*pushEvery + pushEvery/2)
			stop()
			var got []string
			for line := range r.lines {
				got = append(got, line)
			}
			slices.Sort(got)
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Error(diff)
			}
		})
	}
}

// A blocked measurement would end the test with a deadlock.
func TestMeasuringNeverWaitsForPush(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, r := New(), receiver{lines: make(chan string)}
		ctx, stop := context.WithCancel(t.Context())
		go func() {
			defer close(r.lines)
			s.pushTo(ctx, metrics.FanoutSink{r}, Names{})
		}()
		synctest.Wait()
		for range 2 * tapDepth {
			s.Sample("time").Add(1)
		}
		stop()
		for range r.lines {
		}
	})
}
