// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package backup

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"math/rand/v2"
	"runtime"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

const benchKeys = 1_000_000

// full returns a state machine with benchKeys random values of 256 bytes.
func full(b *testing.B) *kv.StateMachine {
	b.Helper()
	m := kv.New()
	rng := rand.New(rand.NewPCG(1, 2))
	value := make([]byte, 256)
	for i := 0; i < benchKeys; {
		entry := kv.AppendBatchHeader(nil)
		for range 1000 {
			for at := 0; at < len(value); at += 8 {
				binary.LittleEndian.PutUint64(value[at:], rng.Uint64())
			}
			entry = kv.AppendCommand(entry, &kv.Command{Op: kv.OpPut, Key: fmt.Sprintf("data/%08d", i), Value: value})
			i++
		}
		if _, err := m.Apply(entry); err != nil {
			b.Fatal(err)
		}
	}
	return m
}

// live returns the size of the live heap in bytes.
func live() int64 {
	runtime.GC()
	var s runtime.MemStats
	runtime.ReadMemStats(&s)
	return int64(s.HeapAlloc)
}

// sampler is a writer that samples the live heap every 64 MiB.
type sampler struct{ n, next, most int64 }

func (s *sampler) Write(b []byte) (int, error) {
	if s.n += int64(len(b)); s.n > s.next {
		s.next += 64 << 20
		s.most = max(s.most, live())
	}
	return len(b), nil
}

// BenchmarkWrite also reports the peak memory used while an archive is written.
func BenchmarkWrite(b *testing.B) {
	m := full(b)
	before := live()
	s := &sampler{}
	for b.Loop() {
		s.n, s.next = 0, 0
		e := m.Export()
		if err := Write(s, Meta{Partitions: []Partition{{Name: "default"}}}, []*kv.Export{e}); err != nil {
			b.Fatal(err)
		}
		b.SetBytes(e.Size)
	}
	b.ReportMetric(float64(s.most-before), "B-live")
}

func BenchmarkRead(b *testing.B) {
	var file bytes.Buffer
	e := full(b).Export()
	b.SetBytes(e.Size)
	if err := Write(&file, Meta{Partitions: []Partition{{Name: "default"}}}, []*kv.Export{e}); err != nil {
		b.Fatal(err)
	}
	for b.Loop() {
		if _, err := Read(io.NewSectionReader(bytes.NewReader(file.Bytes()), 0, int64(file.Len())), Visitor{}); err != nil {
			b.Fatal(err)
		}
	}
}
