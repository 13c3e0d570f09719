// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package memo

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"io"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

type metric struct{ atomic.Int64 }

func (m *metric) Add(v float64) { m.Int64.Add(int64(v)) }
func (m *metric) Set(v float64) { m.Store(int64(v)) }

// slowly returns the version as the value of a key. Building it takes a second.
func slowly(ctx context.Context, c *Cache, key string, version uint64) (uint64, error) {
	return Get(ctx, c, key, version, func(uint64) (uint64, int, error) {
		select {
		case <-time.After(time.Second):
			return version, 1000, nil
		case <-ctx.Done():
			return 0, 0, ctx.Err()
		}
	})
}

func TestEachVersionIsBuiltOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var builds, hits metric
		c := New(Config{Metrics: Metrics{Builds: &builds, Hits: &hits}})
		read := func(version uint64) {
			if got, err := slowly(t.Context(), c, "k", version); got != version || err != nil {
				t.Errorf("version %d: got %d, %v", version, got, err)
			}
		}
		var wg sync.WaitGroup
		for i := range uint64(300) {
			wg.Go(func() { read(1 + i%3) })
		}
		wg.Wait()
		read(2) // it must not displace the newest
		read(3)
		if builds.Load() != 4 || hits.Load() != 298 {
			t.Errorf("%d builds and %d hits, want 4 and 298", builds.Load(), hits.Load())
		}
		previous, _ := Get(t.Context(), c, "k", 4, func(previous uint64) (uint64, int, error) { return previous, 0, nil })
		other, _ := Get(t.Context(), c, "k", 4, func(string) (string, int, error) { return "other", 0, nil })
		if previous != 3 || other != "other" {
			t.Errorf("the previous value is %d, and that of another type %q", previous, other)
		}
	})
}

func TestFailedBuilders(t *testing.T) {
	errBuild := errors.New("build")
	for name, tc := range map[string]struct {
		fail func(cancel func()) error
		want error // of the waiting reader
	}{
		"canceled": {func(cancel func()) error { cancel(); return context.Canceled }, nil},
		"panic":    {func(func()) error { panic(errBuild) }, nil},
		"error":    {func(func()) error { return errBuild }, errBuild},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := New(Config{})
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			go func() {
				defer func() { _ = recover() }()
				_, _ = Get(ctx, c, "k", 1, func(uint64) (uint64, int, error) {
					time.Sleep(time.Second)
					return 0, 0, tc.fail(cancel)
				})
			}()
			synctest.Wait()
			if _, err := slowly(t.Context(), c, "k", 1); !errors.Is(err, tc.want) {
				t.Errorf("%s: the waiting reader got %v, want %v", name, err, tc.want)
			}
			if got, err := slowly(t.Context(), c, "k", 1); got != 1 || err != nil {
				t.Errorf("%s: a later reader got %d, %v", name, got, err)
			}
		})
	}
}

func TestMemoryIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var builds, retained metric
		c := New(Config{MaxBytes: 10_000, Metrics: Metrics{Builds: &builds, Bytes: &retained}})
		for i := range 100 {
			_, _ = slowly(t.Context(), c, "popular", 1)
			_, _ = slowly(t.Context(), c, strconv.Itoa(i), 1)
			_, _ = Get(t.Context(), c, "huge", 1, func(int) (int, int, error) { return 0, 20_000, nil })
			_, _ = Get(t.Context(), c, strconv.Itoa(i), 1, func(int) (int, int, error) { return 0, 0, io.EOF })
		}
		if builds.Load() != 301 || retained.Load() > 10_000 || len(c.mu.entries) != 7 {
			t.Errorf("%d builds, and %d bytes in %d entries", builds.Load(), retained.Load(), len(c.mu.entries))
		}
	})
}

func TestKeysAreUnambiguous(t *testing.T) {
	keys := []string{Key(), Key(""), Key("", ""), Key("a", "b"), Key("ab"), Key("ab", ""), Key("a\x01b"), Key(Key("a", "b"))}
	if distinct := slices.Compact(slices.Sorted(slices.Values(keys))); len(distinct) != len(keys) {
		t.Errorf("%q", keys)
	}
}

func TestLargeWorkTakesTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var waits metric
		c, start := New(Config{Cores: 2, Metrics: Metrics{Waits: &waits}}), time.Now()
		var wg sync.WaitGroup
		for range 10 {
			wg.Go(func() {
				work := c.Work(t.Context())
				defer work.Done()
				if err := errors.Join(work.Spend(freeBytes), work.Spend(1), work.Spend(1)); err != nil {
					t.Error(err)
				}
				time.Sleep(time.Second)
			})
		}
		synctest.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		work := c.Work(ctx)
		if err := work.Spend(freeBytes); err != nil || time.Since(start) > 0 {
			t.Errorf("small work waited for %v: %v", time.Since(start), err)
		}
		if err := work.Spend(1); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("canceled work got %v", err)
		}
		work.Done()
		if wg.Wait(); time.Since(start) != 5*time.Second || waits.Load() != 9 {
			t.Errorf("took %v with %d waits, want 5s and 9", time.Since(start), waits.Load())
		}
	})
}

func TestBodies(t *testing.T) {
	c := New(Config{})
	for _, sizes := range [][]int{{}, {1}, {3, 4}, {chunkBytes - 2}, {chunkBytes - 1}, {5, 3 * chunkBytes, 7}} {
		var elements [][]byte
		for i, size := range sizes {
			elements = append(elements, []byte(strings.Repeat(strconv.Itoa(i), size)))
		}
		want := slices.Concat([]byte("["), bytes.Join(elements, comma), []byte("]"))
		for _, body := range []*Body{NewArray(elements), NewBody(want)} {
			var sent bytes.Buffer
			if err := c.Send(&sent, body); err != nil || !bytes.Equal(sent.Bytes(), want) || !bytes.Equal(body.Bytes(), want) || body.Len() != len(want) {
				t.Errorf("%v: sent %d bytes of %d, want %d: %v", sizes, sent.Len(), body.Len(), len(want), err)
			}
			compressed, err := c.Gzip(t.Context(), body)
			if again, _ := c.Gzip(t.Context(), body); err != nil || again != compressed {
				t.Fatalf("%v: compressed twice: %v", sizes, err)
			}
			z, err := gzip.NewReader(bytes.NewReader(compressed.Bytes()))
			if err != nil {
				t.Fatal(err)
			}
			if got, err := io.ReadAll(z); err != nil || !bytes.Equal(got, want) {
				t.Errorf("%v: decompressed %d bytes, want %d: %v", sizes, len(got), len(want), err)
			}
		}
	}
}

// delayed is a reader whose writes take this long.
type delayed time.Duration

func (d delayed) Write(b []byte) (int, error) {
	time.Sleep(time.Duration(d))
	return len(b), nil
}

func TestSendingTakesTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const quick = blockedAfter / 2
		c, large, start := New(Config{Cores: 2}), NewBody(make([]byte, 4*chunkBytes)), time.Now()
		var slow, fast sync.WaitGroup
		slow.Go(func() { _ = c.Send(delayed(time.Hour), large) })
		synctest.Wait()
		for range 10 {
			fast.Go(func() { _ = c.Send(delayed(quick), large) })
		}
		synctest.Wait()
		if _ = c.Send(io.Discard, NewBody(make([]byte, unpacedBytes))); time.Since(start) > 0 {
			t.Errorf("a small body waited for %v", time.Since(start))
		}
		if fast.Wait(); time.Since(start) != blockedAfter+10*4*quick {
			t.Errorf("the fast readers took %v, want %v", time.Since(start), blockedAfter+10*4*quick)
		}
		if slow.Wait(); len(c.sending) > 0 {
			t.Error("a turn was not returned")
		}
	})
}

func TestRounds(t *testing.T) {
	for _, trip := range []time.Duration{5 * time.Millisecond, 7 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			var rounds Rounds[time.Time]
			var calls atomic.Int32
			var wg sync.WaitGroup
			for i := range 1000 {
				time.Sleep(10 * time.Microsecond)
				wg.Go(func() {
					ctx, cancel := context.WithCancel(t.Context())
					defer cancel()
					if i < 2 { // the first callers of the first two rounds
						cancel()
					}
					arrived := time.Now()
					started, err := rounds.Do(ctx, func() (time.Time, error) {
						calls.Add(1)
						started := time.Now()
						if ctx.Err() != nil {
							time.Sleep(time.Millisecond)
							return started, ctx.Err()
						}
						time.Sleep(trip)
						return started, nil
					})
					if i >= 2 && (err != nil || started.Before(arrived) || time.Since(arrived) > trip+2*maxRoundWait) {
						t.Errorf("caller %d waited for %v, for a call that started after %v: %v", i, time.Since(arrived), started.Sub(arrived), err)
					}
				})
			}
			if wg.Wait(); calls.Load() > 6 {
				t.Errorf("%d calls", calls.Load())
			}
		})
	}
}
