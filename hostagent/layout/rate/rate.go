// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package rate measures how fast a disk accepts a log's writes, and decides whether a side disk is fast enough for a
// data disk: it needs a tenth of the data disk's IOPS and bandwidth.
//
// It times synced writes of 4 KiB, and then of 1 MiB. The caller decides when to measure, because on a disk that is in
// use the measurement competes with other I/O and sees only the remaining capacity.
//
// It writes an unnamed file (O_TMPFILE) of at most [Options].Bytes, which is removed however the process exits. Each of
// the three phases can exceed its time limit by one write. A hung disk blocks the caller.
package rate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// Defaults for [Options].
const (
	DefaultTime  = 2 * time.Second
	DefaultBytes = 64 << 20
)

const (
	smallWrite       = 4 << 10
	largeWrite       = 1 << 20
	freeSpaceDivisor = 8 // the file uses at most an eighth of the free space
)

// Options bound a measurement.
type Options struct {
	// Time is the duration of each of the two measurements. It also limits the preceding phase that fills the file,
	// because the first write to a block is slower than later ones.
	Time time.Duration
	// Bytes is the size of the file. It is reduced if the disk has little free space.
	Bytes int64
}

// ErrNoRoom is returned, wrapped, if the disk is too full to be measured.
var ErrNoRoom = errors.New("not enough free space to measure")

// Rate is the measured write performance of a disk.
type Rate struct {
	// IOPS is the number of 4 KiB writes per second, each synced before the next.
	IOPS float64 `json:"iops"`
	// Bandwidth is in bytes per second.
	Bandwidth float64 `json:"bandwidth"`
}

// Measure measures the disk that holds the directory dir.
func Measure(ctx context.Context, dir string, o Options) (r Rate, err error) {
	o.Time, o.Bytes = cmp.Or(o.Time, DefaultTime), cmp.Or(o.Bytes, DefaultBytes)
	fail := func(err error) (Rate, error) { return Rate{}, fmt.Errorf("measuring %s: %w", dir, err) }
	f, err := open(dir)
	if err != nil {
		return fail(err)
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	size, err := allocate(f, o.Bytes)
	if err != nil {
		return fail(err)
	}
	page, err := unix.Mmap(-1, 0, largeWrite, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANON) // aligned, for O_DIRECT
	if err != nil {
		return fail(err)
	}
	defer func() { err = errors.Join(err, unix.Munmap(page)) }()
	for i := range page {
		page[i] = byte(i * 7) // avoid zeroes, which some disks do not write
	}
	written, err := writes(ctx, f, page, size, o.Time, true)
	if err != nil {
		return fail(err)
	}
	// Measure only the part of the file that was filled in time.
	size = min(size, int64(written.n)*largeWrite)
	small, err := writes(ctx, f, page[:smallWrite], size, o.Time, false)
	if err != nil {
		return fail(err)
	}
	large, err := writes(ctx, f, page, size, o.Time, false)
	if err != nil {
		return fail(err)
	}
	return Rate{IOPS: small.perSecond(), Bandwidth: large.perSecond() * largeWrite}, nil
}

// open creates an unnamed file. It bypasses the page cache if the file system supports that, which tmpfs does not.
func open(dir string) (*os.File, error) {
	const flags = unix.O_RDWR | unix.O_TMPFILE | unix.O_CLOEXEC
	fd, err := unix.Open(dir, flags|unix.O_DIRECT, 0o600)
	if errors.Is(err, unix.EINVAL) {
		fd, err = unix.Open(dir, flags, 0o600)
	}
	if err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(fd), dir), nil
}

// allocate allocates up to want bytes for the file and returns the size, a multiple of largeWrite.
func allocate(f *os.File, want int64) (int64, error) {
	var fs unix.Statfs_t
	if err := unix.Fstatfs(int(f.Fd()), &fs); err != nil {
		return 0, fmt.Errorf("statfs: %w", err)
	}
	free := int64(fs.Bavail) * fs.Frsize
	size := min(want, free/freeSpaceDivisor) / largeWrite * largeWrite
	if size == 0 {
		return 0, fmt.Errorf("%w: %d bytes are free", ErrNoRoom, free)
	}
	if err := unix.Fallocate(int(f.Fd()), 0, 0, size); err != nil {
		return 0, fmt.Errorf("allocate %d bytes: %w", size, err)
	}
	return size, nil
}

// writeStats is a number of writes and the time that they took.
type writeStats struct {
	n    int
	past time.Duration
}

func (t writeStats) perSecond() float64 { return float64(t.n) / t.past.Seconds() }

// writes repeatedly writes and syncs b, sequentially within the first size bytes of f. It writes at least once, and
// stops after the duration in the parameter long. At the end of the range it wraps around, or returns if once is true.
func writes(ctx context.Context, f *os.File, b []byte, size int64, long time.Duration, once bool) (writeStats, error) {
	n, begun := 0, time.Now()
	for {
		if err := ctx.Err(); err != nil {
			return writeStats{}, err
		}
		if _, err := f.WriteAt(b, int64(n)*int64(len(b))%size); err != nil {
			return writeStats{}, err
		}
		if err := unix.Fdatasync(int(f.Fd())); err != nil {
			return writeStats{}, err
		}
		n++
		if past := time.Since(begun); past >= long || once && int64(n*len(b)) >= size {
			return writeStats{n, past}, nil
		}
	}
}

// Share is the fraction of the data disk's rates that a side disk must reach.
const Share = 0.1

// Verdict is the result of comparing a side disk with a data disk.
type Verdict struct {
	Data Rate `json:"data"`
	Side Rate `json:"side"`
	// Enough reports whether the side disk reaches Share of both rates.
	Enough bool   `json:"enough"`
	Why    string `json:"why"`
}

// Judge compares a side disk with the data disk whose log fails over to it.
func Judge(data, side Rate) Verdict {
	v := Verdict{Data: data, Side: side}
	iops, bandwidth := side.IOPS >= Share*data.IOPS, side.Bandwidth >= Share*data.Bandwidth
	v.Enough = iops && bandwidth
	switch {
	case v.Enough:
		v.Why = fmt.Sprintf("the side disk sustains %.0f writes and %s per second, the data disk %.0f and %s: a tenth is enough", side.IOPS, mb(side), data.IOPS, mb(data))
	case !iops:
		v.Why = fmt.Sprintf("the side disk sustains %.0f writes per second, the data disk %.0f: after a failover, the log would run at less than a tenth of its speed", side.IOPS, data.IOPS)
	default:
		v.Why = fmt.Sprintf("the side disk sustains %s per second, the data disk %s: after a failover, the log would run at less than a tenth of its speed", mb(side), mb(data))
	}
	return v
}

func mb(r Rate) string { return fmt.Sprintf("%.1f MB", r.Bandwidth/1e6) }
