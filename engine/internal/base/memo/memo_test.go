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
	return Get(ctx, c, key, version, func(context.Context, uint64) (uint64, int, error) {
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
		previous, _ := Get(t.Context(), c, "k", 4, func(_ context.Context, previous uint64) (uint64, int, error) { return previous, 0, nil })
		other, _ := Get(t.Context(), c, "k", 4, func(context.Context, string) (string, int, error) { return "other", 0, nil })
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
				_, _ = Get(ctx, c, "k", 1, func(context.Context, uint64) (uint64, int, error) {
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
			_, _ = Get(t.Context(), c, "huge", 1, func(context.Context, int) (int, int, error) { return 0, 20_000, nil })
			_, _ = Get(t.Context(), c, strconv.Itoa(i), 1, func(context.Context, int) (int, int, error) { return 0, 0, io.EOF })
		}
		if builds.Load() != 301 || retained.Load() > 10_000 || len(c.mu.entries) != 7 {
			t.Errorf("%d builds, and %d bytes in %d entries", builds.Load(), retained.Load(), len(c.mu.entries))
		}
	})
}

func TestValuesExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := New(Config{})
		get := func(key string, version uint64) {
			_, _ = Get(t.Context(), c, key, version, func(context.Context, int) (int, int, error) { return 1, 1000, nil })
		}
		expect := func(after time.Duration, entries int) {
			t.Helper()
			synctest.Sleep(after)
			c.mu.Lock()
			defer c.mu.Unlock()
			if len(c.mu.entries) != entries || c.mu.sweeping != (entries > 0) {
				t.Fatalf("%d entries remain, want %d; the timer runs: %v", len(c.mu.entries), entries, c.mu.sweeping)
			}
		}
		get("exported", 1)
		get("popular", 1)
		get("popular", 1)
		get("watched", 1)
		get("watched", 2)
		expect(20*time.Second, 3)
		expect(10*time.Second, 2)
		expect(10*time.Minute, 2)
		get("watched", 3)
		expect(2*time.Minute, 1)
		expect(10*time.Minute, 0)
	})
}

func TestKeysAreUnambiguous(t *testing.T) {
	keys := []string{Key(), Key(""), Key("", ""), Key("a", "b"), Key("ab"), Key("ab", ""), Key("a\x01b"), Key(Key("a", "b"))}
	if distinct := slices.Compact(slices.Sorted(slices.Values(keys))); len(distinct) != len(keys) {
		t.Errorf("%q", keys)
	}
}

func TestBodies(t *testing.T) {
	for _, sizes := range [][]int{{}, {1}, {3, 4}, {chunkBytes - 2}, {chunkBytes - 1}, {5, 3 * chunkBytes, 7}} {
		var elements [][]byte
		for i, size := range sizes {
			elements = append(elements, []byte(strings.Repeat(strconv.Itoa(i), size)))
		}
		want := slices.Concat([]byte("["), bytes.Join(elements, comma), []byte("]"))
		for _, body := range []*Body{NewArray(elements), NewBody(want)} {
			var sent bytes.Buffer
			if err := body.Send(&sent); err != nil || !bytes.Equal(sent.Bytes(), want) || !bytes.Equal(body.Bytes(), want) || body.Len() != len(want) {
				t.Errorf("%v: sent %d bytes of %d, want %d: %v", sizes, sent.Len(), body.Len(), len(want), err)
			}
			compressed, err := body.Gzip(t.Context())
			if again, _ := body.Gzip(t.Context()); err != nil || again != compressed {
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
