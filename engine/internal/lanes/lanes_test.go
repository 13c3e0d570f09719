// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package lanes

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// counted counts the writes of a connection.
type counted struct {
	net.Conn
	writes atomic.Int64
}

func (c *counted) Write(p []byte) (int, error) {
	c.writes.Add(1)
	return c.Conn.Write(p)
}

// pair returns a trunk that may open lanes, whose other end serves each of them,
// and a function that ends both. It is for synctest: the connection is in memory.
func pair(most int, serve func(net.Conn)) (t *Trunk, conn *counted, end func()) {
	ours, theirs := net.Pipe()
	conn = &counted{Conn: ours}
	t = New(conn, most, nil)
	var wg sync.WaitGroup
	other := New(theirs, most, func(c net.Conn) { wg.Go(func() { serve(c) }) })
	wg.Go(func() { _ = t.Run(conn) })
	wg.Go(func() { _ = other.Run(theirs) })
	return t, conn, func() { _ = ours.Close(); wg.Wait() }
}

// echo sends back what comes, and ends with it.
func echo(c net.Conn) {
	_, _ = io.Copy(c, c)
	_ = c.Close()
}

func open(t *testing.T, trunk *Trunk) net.Conn {
	t.Helper()
	c, err := trunk.Open()
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// TestLanes: each lane gets what is its own, in order, whatever the others do,
// and what many send at once leaves together.
func TestLanes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		trunk, conn, end := pair(100, echo)
		defer end()
		var wg sync.WaitGroup
		for i := range 100 {
			wg.Go(func() {
				r := rand.New(rand.NewPCG(1, uint64(i)))
				c, err := trunk.Open()
				if err != nil {
					t.Error(err)
					return
				}
				for range 20 {
					sent := bytes.Repeat([]byte{byte(i)}, 1+r.IntN(300))
					if r.IntN(50) == 0 {
						sent = bytes.Repeat([]byte(fmt.Sprint(i)), pieceBytes)
					}
					if _, err := c.Write(sent); err != nil {
						t.Error(err)
					}
					got := make([]byte, len(sent))
					if _, err := io.ReadFull(c, got); err != nil || !bytes.Equal(got, sent) {
						t.Errorf("lane %d got %.40q, %v; it sent %.40q", i, got, err, sent)
					}
				}
				if err := c.Close(); err != nil {
					t.Error(err)
				}
			})
		}
		wg.Wait()
		if n := conn.writes.Load(); n > 1000 {
			t.Errorf("%d writes for 2000 messages of 100 lanes", n)
		}
	})
}

// TestEnds: a lane ends alone, after what was sent on it.
func TestEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		trunk, _, end := pair(2, func(c net.Conn) {
			b := make([]byte, 10)
			n, _ := c.Read(b)
			_, _ = c.Write(b[:n])
			_ = c.Close()
		})
		defer end()
		first, second := open(t, trunk), open(t, trunk)
		if _, err := trunk.Open(); !errors.Is(err, ErrFull) {
			t.Errorf("a third of two lanes: %v", err)
		}
		for _, c := range []net.Conn{first, second} {
			if _, err := io.WriteString(c, "once"); err != nil {
				t.Fatal(err)
			}
			if b, err := io.ReadAll(c); string(b) != "once" || err != nil {
				t.Errorf("%q, %v", b, err)
			}
			if c.(*lane).Stands() {
				t.Error("the other end has closed it, and it is said to stand")
			}
			if n, err := c.Write([]byte("more")); n != 0 || !errors.Is(err, io.ErrClosedPipe) {
				t.Errorf("written to a lane that has ended: %d bytes, %v", n, err)
			}
			_ = c.Close()
		}
		third := open(t, trunk) // there is room again
		_ = third.Close()       // never written to
		open(t, trunk)
		open(t, trunk)
	})
}

// TestDeadlines: who waits for the other end does so until the deadline, be it
// to read, or to write what the other end does not take.
func TestDeadlines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		trunk, _, end := pair(2, func(c net.Conn) {
			time.Sleep(time.Hour)
			_ = c.Close()
		})
		defer end()
		c := open(t, trunk)
		if _, err := io.WriteString(c, "hello"); err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		if err := c.SetReadDeadline(began.Add(time.Second)); err != nil {
			t.Fatal(err)
		}
		if _, err := c.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) || time.Since(began) != time.Second {
			t.Errorf("%v after %v", err, time.Since(began))
		}
		stop := time.AfterFunc(time.Second, func() { _ = c.SetDeadline(time.Unix(1, 0)) })
		defer stop.Stop()
		began = time.Now()
		n, err := c.Write(make([]byte, 8*inBytes))
		if !errors.Is(err, os.ErrDeadlineExceeded) || time.Since(began) != time.Second || n < inBytes {
			t.Errorf("%d bytes, %v after %v", n, err, time.Since(began))
		}
	})
}

// TestDeadEnd: a connection whose other end takes nothing is given up, and all
// who use it hear of it.
func TestDeadEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ours, theirs := net.Pipe()
		defer func() { _ = theirs.Close() }()
		trunk := New(ours, 1, nil)
		ended := make(chan error, 1)
		go func() { ended <- trunk.Run(ours) }()
		c := open(t, trunk)
		if _, err := io.WriteString(c, "hello"); err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		_, err := c.Read(make([]byte, 1))
		if !errors.Is(err, os.ErrDeadlineExceeded) || time.Since(began) != writeTimeout {
			t.Errorf("%v after %v", err, time.Since(began))
		}
		if err := <-ended; !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("the trunk ended with %v", err)
		}
		if _, err := trunk.Open(); !errors.Is(err, ErrFull) {
			t.Errorf("a lane over what has ended: %v", err)
		}
	})
}

// TestLeave: a trunk that is left ends with its last lane, and not before.
func TestLeave(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ours, theirs := net.Pipe()
		trunk, other := New(ours, 9, nil), New(theirs, 9, func(c net.Conn) { go echo(c) })
		ended := make(chan error, 2)
		go func() { ended <- trunk.Run(ours) }()
		go func() { ended <- other.Run(theirs) }()
		used, unused := open(t, trunk), open(t, trunk)
		trunk.Leave()
		if _, err := trunk.Open(); !errors.Is(err, ErrFull) {
			t.Errorf("a lane after Leave: %v", err)
		}
		if _, err := io.WriteString(used, "still"); err != nil {
			t.Fatal(err)
		}
		if _, err := io.ReadFull(used, make([]byte, 5)); err != nil {
			t.Fatal(err)
		}
		_ = used.Close()
		synctest.Wait()
		if len(ended) != 0 {
			t.Error("it ended before its last lane")
		}
		_ = unused.Close()
		for range 2 {
			if err := <-ended; err == nil {
				t.Error("a trunk ended without an error")
			}
		}
	})
}

// FuzzFrames: whatever comes, the trunk neither panics nor hangs, and opens no
// more lanes than it may.
func FuzzFrames(f *testing.F) {
	f.Add([]byte("\x01\x00\x00\x00\x03\x00\x00\x00abc\x01\x00\x00\x00\x00\x00\x00\x00"))
	f.Add([]byte("\x02\x00\x00\x00\x01\x00\x00\x00a"))
	f.Add([]byte("\x01\x00\x00\x00\xff\xff\xff\xffa"))
	f.Add([]byte("\x01\x00\x00\x00\x01\x00\x00\x00a\x02\x00\x00\x00\x01\x00\x00\x00b\x03\x00\x00\x00\x01\x00\x00\x00c"))
	f.Fuzz(func(t *testing.T, b []byte) {
		ours, theirs := net.Pipe()
		go func() { _, _ = io.Copy(io.Discard, theirs) }()
		var wg sync.WaitGroup
		lanes := 0
		err := New(ours, 2, func(c net.Conn) {
			lanes++
			wg.Go(func() { echo(c) })
		}).Run(bytes.NewReader(b))
		wg.Wait()
		_ = theirs.Close()
		if err == nil {
			t.Error("it ended without an error")
		}
		if lanes > len(b)/frameHeader {
			t.Errorf("%d lanes in %d bytes", lanes, len(b))
		}
	})
}

// TestLastLane: many take turns with the one lane that there may be. The other end hears of the end of each before the
// next one begins, or it would end the connection, with all requests on it.
func TestLastLane(t *testing.T) {
	trunk, _, end := pair(1, func(net.Conn) {})
	defer end()
	var wg sync.WaitGroup
	for range 8 {
		wg.Go(func() {
			for range 50_000 {
				if c, err := trunk.Open(); err == nil {
					_, _ = c.Write([]byte{1})
					_ = c.Close()
				}
			}
		})
	}
	wg.Wait()
	open(t, trunk)
}
