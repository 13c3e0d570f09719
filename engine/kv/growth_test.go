// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"time"
)

// BenchmarkGrowth writes keys with 256-byte values and then restores a snapshot of them, as a server does at startup.
// It compares the cost per key at one million and ten million keys. The larger run needs about 12 GB of memory.
func BenchmarkGrowth(b *testing.B) {
	value := make([]byte, 256)
	for _, keys := range []int{1_000_000, 10_000_000} {
		b.Run(fmt.Sprint(keys), func(b *testing.B) {
			for b.Loop() {
				m := New()
				before := heap()
				begun := time.Now()
				cmds := make([]Command, 0, 100)
				for i := range keys {
					binary.LittleEndian.PutUint64(value, uint64(i))
					// Scatter the keys, because clients do not write in key order.
					cmds = append(cmds, Command{Op: OpPut, Key: fmt.Sprintf("app/%08x", uint32(i)*2654435761), Value: append([]byte(nil), value...)})
					if len(cmds) == cap(cmds) {
						apply(b, m, cmds...)
						cmds = cmds[:0]
					}
				}
				b.ReportMetric(float64(time.Since(begun).Nanoseconds())/float64(keys), "ns/put")
				b.ReportMetric(float64(heap()-before)/float64(keys), "B/key")
				file, err := os.Create(filepath.Join(b.TempDir(), "snapshot"))
				if err == nil {
					_, err = m.Snapshot().WriteTo(file)
				}
				if err == nil {
					_, err = file.Seek(0, io.SeekStart)
				}
				if err != nil {
					b.Fatal(err)
				}
				m = New()
				heap()
				begun = time.Now()
				if err := m.Restore(file); err != nil || m.Keys() != int64(keys) {
					b.Fatal(err, m.Keys())
				}
				b.ReportMetric(float64(time.Since(begun).Nanoseconds())/float64(keys), "ns/restored")
				if err := errors.Join(file.Close(), os.Remove(file.Name())); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

func heap() uint64 {
	runtime.GC()
	var s runtime.MemStats
	runtime.ReadMemStats(&s)
	return s.HeapAlloc
}
