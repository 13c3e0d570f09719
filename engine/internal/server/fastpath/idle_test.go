// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package fastpath

import (
	"io"
	"net"
	"net/http"
	"runtime"
	"testing"
	"time"
)

// BenchmarkIdle measures the server's memory per idle connection.
func BenchmarkIdle(b *testing.B) {
	const conns = 2_000
	memory := func() uint64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.GC() // the second cycle empties the sync.Pools
		runtime.ReadMemStats(&m)
		return m.HeapInuse + m.StackInuse
	}
	type server interface {
		Serve(ln net.Listener) error
		Close() error
	}
	for _, test := range []struct {
		name, path string
		brief      bool
	}{{"brief", "/brief", true}, {"handed.over", "/", true}, {"net.http", "/brief", false}} {
		b.Run(test.name, func(b *testing.B) {
			for b.Loop() {
				s := &http.Server{ReadHeaderTimeout: time.Minute, Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "true") })}
				var serves server = s
				if test.brief {
					serves = New(s, func(r *http.Request) bool { return r.URL.Path == "/brief" })
				}
				ln, err := net.Listen("tcp", "127.0.0.1:0")
				if err != nil {
					b.Fatal(err)
				}
				ended := make(chan struct{})
				go func() { _ = serves.Serve(ln); close(ended) }()
				before := memory()
				all, answer := make([]net.Conn, conns), make([]byte, 4<<10)
				for i := range all {
					if all[i], err = net.Dial("tcp", ln.Addr().String()); err != nil {
						b.Fatal(err)
					}
					for range 2 {
						_, _ = io.WriteString(all[i], "GET "+test.path+" HTTP/1.1\r\nHost: a\r\nUser-Agent: test\r\n\r\n")
						if _, err := all[i].Read(answer); err != nil {
							b.Fatal(err)
						}
					}
				}
				b.ReportMetric(float64(memory()-before)/conns, "B/conn")
				for _, c := range all {
					_ = c.Close()
				}
				_ = serves.Close()
				<-ended
			}
		})
	}
}
