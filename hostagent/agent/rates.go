// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agent

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/mountinfo"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/store"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/atomicfile"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/blockdev"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/internal/nodedir"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/layout/rate"
)

// A side disk needs a tenth of the data disk's performance, or it throttles a log that has failed over. The agent
// measures both once, before an engine uses them, because a measurement and a running engine would slow each other
// down. The record identifies devices by attributes that are stable across reboots. A slow side disk is better than
// none, so neither a slow disk nor a failed measurement prevents the engine from starting. Both are reported in the
// status.

// Limits of a measurement.
const (
	ratesTime              = 1500 * time.Millisecond // total for all disks, if all are fast
	rateBound              = 5 * time.Second         // timeout for one disk
	rateBytes              = 16 << 20
	identifyDevicesTimeout = 5 * time.Second // timeout for identifying the devices
)

// ratesRecord is rates.json.
type ratesRecord struct {
	Format int        `json:"format"`
	At     time.Time  `json:"at"`
	Data   []measured `json:"data"` // in the order of the stores
	Side   measured   `json:"side"`
}

// measured is the result for one disk.
type measured struct {
	agentapi.DiskRate
	Device deviceID `json:"device"`
}

// deviceID identifies a device across reboots, which can change its number and name. It uses the file system's UUID or,
// if that is unknown, the device's name and size.
type deviceID struct {
	UUID  string `json:"uuid,omitempty"`
	Name  string `json:"name"`
	Bytes uint64 `json:"bytes"`
}

func (d deviceID) same(o deviceID) bool {
	if d.UUID != "" || o.UUID != "" {
		return d.UUID == o.UUID
	}
	return d == o
}

// rated is a directory to measure, and its device.
type rated struct {
	path   string
	device deviceID
}

// ratesState is the state of the disk measurements.
type ratesState struct {
	record *ratesRecord // replaced, never mutated
	// problem explains a missing record. tried prevents another attempt until the spec is sent again.
	problem *agentapi.Problem
	tried   bool
}

// ownDisks returns the directories to compare: those of the stores with a dedicated disk, and the side directory. It
// returns nothing unless the side directory has a dedicated disk too.
func ownDisks(spec *agentapi.Spec) (data []string, side string) {
	if spec.SideDisk == nil || spec.SideDisk.Device == "" && spec.SideDisk.Disk == nil {
		return nil, ""
	}
	for _, st := range spec.Stores {
		if st.Device != "" || st.Disk != nil {
			data = append(data, st.Path)
		}
	}
	return data, spec.SideDisk.Path
}

// of returns the recorded measurements for the given devices, with their current paths. It returns nil if any device
// has not been measured.
func (r *ratesRecord) of(data []rated, side rated) *ratesRecord {
	if r == nil || !r.Side.Device.same(side.device) {
		return nil
	}
	got := &ratesRecord{Format: r.Format, At: r.At, Side: r.Side}
	got.Side.Path = side.path
	for _, d := range data {
		known := false
		for _, m := range r.Data {
			if known = m.Device.same(d.device); known {
				m.Path = d.path
				got.Data = append(got.Data, m)
				break
			}
		}
		if !known {
			return nil
		}
	}
	return got
}

// rates converts the record for the status.
func (r *ratesRecord) rates() *agentapi.Rates {
	out := &agentapi.Rates{At: r.At, Side: r.Side.DiskRate, Enough: true}
	for _, m := range r.Data {
		out.Data = append(out.Data, m.DiskRate)
		v := rate.Judge(rateOf(m.DiskRate), rateOf(r.Side.DiskRate))
		if out.Verdict == "" || out.Enough && !v.Enough {
			out.Verdict = v.Why
		}
		out.Enough = out.Enough && v.Enough
	}
	return out
}

func rateOf(d agentapi.DiskRate) rate.Rate {
	return rate.Rate{IOPS: d.IOPS, Bandwidth: d.BandwidthBytes}
}

// ratesNow returns the measurements and their problems for the status.
func (a *Agent) ratesNow(spec *agentapi.Spec) (*agentapi.Rates, []agentapi.Problem) {
	a.mu.Lock()
	at := a.mu.rates
	a.mu.Unlock()
	data, side := ownDisks(spec)
	if len(data) == 0 || at.record == nil && at.problem == nil {
		return nil, nil
	}
	if at.problem != nil {
		p := *at.problem
		p.Beside = true
		return nil, []agentapi.Problem{p}
	}
	if at.record.Side.Path != side {
		return nil, nil // the spec has not converged yet
	}
	rates := at.record.rates()
	if rates.Enough || spec.WALFailover.Mode != agentapi.SideDiskMode {
		return rates, nil
	}
	return rates, []agentapi.Problem{{What: "the side disk is slow", Why: rates.Verdict, At: rates.At, Beside: true,
		Next: "The engine runs regardless. Use a side disk with at least a tenth of the data disk's performance; more is not needed."}}
}

// ratesLocked measures the disks, unless they have been measured already or an engine is using them.
func (a *Agent) ratesLocked(ctx context.Context, c *convergence, spec *agentapi.Spec) {
	data, side := ownDisks(spec)
	a.mu.Lock()
	at := a.mu.rates
	a.mu.Unlock()
	if len(data) == 0 || at.tried || a.engineUses(data) {
		return
	}
	disks, beside, err := a.ownDevices(ctx, data, side)
	next := at.record.of(disks, beside)
	switch {
	case err != nil && at.record != nil:
		a.log.Warn("cannot identify the disks of the recorded measurements", "error", err)
		return
	case err == nil && len(disks) == 0:
		return // everything is on one device, which the status reports
	case err == nil && next == nil:
		// The agent starts no engine until the convergence finishes. systemd may still restart a crashed engine, whose
		// I/O then lowers the result.
		a.sup.SetReady(false)
		c.doing(agentapi.Operation{Part: agentapi.PartDisks, Field: sideField, Text: "measure the disks of " + strings.Join(data, ", ") + " and " + side})
		if next, err = a.measureTwice(ctx, disks, beside); err == nil {
			r := next.rates()
			a.log.Info("disk performance", "enough", r.Enough, "verdict", r.Verdict)
		}
	}
	if err == nil && !sameRecord(next, at.record) {
		err = atomicfile.WriteJSON(filepath.Join(a.opts.Dir, nodedir.RatesFile), next)
	}
	at = ratesState{record: next}
	switch {
	case ctx.Err() != nil:
		return
	case err != nil:
		a.log.Warn("the disks were not measured", "error", err)
		at = ratesState{tried: true, problem: new(problem("the disks were not measured", err,
			"The engine runs regardless. The measurement is retried when the spec is sent while the engine is stopped."))}
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.mu.rates = at
}

func sameRecord(a, b *ratesRecord) bool {
	if b == nil || a.Side != b.Side || len(a.Data) != len(b.Data) {
		return false
	}
	for i := range a.Data {
		if a.Data[i] != b.Data[i] {
			return false
		}
	}
	return true
}

// measureTwice repeats the measurement if the side disk is too slow, and uses the better result. Other load can only
// make a disk appear slower.
func (a *Agent) measureTwice(ctx context.Context, data []rated, side rated) (*ratesRecord, error) {
	rec, err := a.measure(ctx, data, side)
	if err != nil || rec.rates().Enough {
		return rec, err
	}
	again, err := a.measure(ctx, data, side)
	if err != nil {
		return nil, err
	}
	return rec.best(again), nil
}

// best combines the better values of two measurements of the same disks.
func (r *ratesRecord) best(o *ratesRecord) *ratesRecord {
	better := func(x, y measured) measured {
		x.IOPS, x.BandwidthBytes = max(x.IOPS, y.IOPS), max(x.BandwidthBytes, y.BandwidthBytes)
		return x
	}
	got := &ratesRecord{Format: r.Format, At: r.At, Side: better(r.Side, o.Side)}
	for i := range r.Data {
		got.Data = append(got.Data, better(r.Data[i], o.Data[i]))
	}
	return got
}

// measure measures the disks sequentially, because they may share hardware.
func (a *Agent) measure(ctx context.Context, data []rated, side rated) (*ratesRecord, error) {
	rec := &ratesRecord{Format: nodedir.Format, At: time.Now()}
	each := ratesTime / time.Duration(3*(len(data)+1)) // see rate.Options.Time
	one := func(d rated) (measured, error) {
		ctx, cancel := context.WithTimeout(ctx, rateBound)
		defer cancel()
		got := make(chan rate.Rate, 1) // avoids a data race with a result that arrives after the timeout
		err := a.disks.Do("rates of "+d.path, rateBound, func() error {
			r, err := rate.Measure(ctx, d.path, rate.Options{Time: each, Bytes: rateBytes})
			got <- r
			return err
		})
		if err != nil {
			return measured{}, err
		}
		r := <-got
		return measured{agentapi.DiskRate{Path: d.path, IOPS: r.IOPS, BandwidthBytes: r.Bandwidth}, d.device}, nil
	}
	var err error
	if rec.Side, err = one(side); err != nil {
		return nil, err
	}
	for _, d := range data {
		m, err := one(d)
		if err != nil {
			return nil, err
		}
		rec.Data = append(rec.Data, m)
	}
	return rec, nil
}

// ownDevices identifies the devices of the directories. It omits stores that are on the side disk's device.
func (a *Agent) ownDevices(ctx context.Context, data []string, side string) ([]rated, rated, error) {
	type answer struct {
		data []rated
		side rated
	}
	ctx, cancel := context.WithTimeout(ctx, identifyDevicesTimeout)
	defer cancel()
	found := make(chan answer, 1) // avoids a data race with a result that arrives after the timeout
	err := a.disks.Do("the devices of the stores", identifyDevicesTimeout, func() error {
		devices, err := blockdev.Discover(ctx, blockdev.Host())
		if err != nil {
			return err
		}
		got := answer{}
		beside, s, err := deviceOf(devices, side)
		if err != nil {
			return err
		}
		got.side = rated{side, s}
		for _, path := range data {
			number, d, err := deviceOf(devices, path)
			if err != nil {
				return err
			}
			if number != beside {
				got.data = append(got.data, rated{path, d})
			}
		}
		found <- got
		return nil
	})
	if err != nil {
		return nil, rated{}, err
	}
	got := <-found
	return got.data, got.side, nil
}

// deviceOf returns the number and identity of the device that holds path.
func deviceOf(devices []blockdev.Device, path string) (string, deviceID, error) {
	m, err := mountinfo.MountOf(path)
	if err != nil {
		return "", deviceID{}, err
	}
	for _, d := range devices {
		if d.Major == m.Major && d.Minor == m.Minor {
			return m.MajMin(), deviceID{UUID: d.UUID, Name: d.KName, Bytes: d.Size}, nil
		}
	}
	return "", deviceID{}, fmt.Errorf("%s is on %s (%s), which is not a known block device", path, m.MajMin(), m.FSType)
}

// engineUses reports whether any engine, supervised or not, has one of the stores open. It returns true if that cannot
// be determined.
func (a *Agent) engineUses(stores []string) bool {
	if a.sup.State().Process != nil {
		return true
	}
	err := a.disks.Do("the locks of the stores", diskBound, func() error {
		for _, dir := range stores {
			held, err := locked(filepath.Join(dir, store.LockName))
			if err != nil {
				return err
			}
			if held {
				return errInUse
			}
		}
		return nil
	})
	if err != nil && !errors.Is(err, errInUse) {
		a.log.Warn("cannot determine whether an engine is running; the disks are not measured", "error", err)
	}
	return err != nil
}

var errInUse = errors.New("an engine has the store open")

// locked reports whether any process holds a flock on the file. It does not try to take the lock, because that could
// make a starting engine fail.
func locked(path string) (bool, error) {
	var st unix.Stat_t
	if err := unix.Stat(path, &st); errors.Is(err, os.ErrNotExist) {
		return false, nil
	} else if err != nil {
		return false, fmt.Errorf("%s: %w", path, err)
	}
	f, err := os.Open("/proc/locks")
	if err != nil {
		return false, err
	}
	defer func() { _ = f.Close() }() // read only
	return heldIn(f, st.Dev, st.Ino)
}

// heldIn searches for a file in a lock table in the format of /proc/locks:
//
//	2: FLOCK  ADVISORY  WRITE 1417 fe:01:262405 0 EOF
func heldIn(table io.Reader, dev, ino uint64) (bool, error) {
	want := fmt.Sprintf("%02x:%02x:%d", unix.Major(dev), unix.Minor(dev), ino)
	s := bufio.NewScanner(table)
	for s.Scan() {
		words := strings.Fields(s.Text())
		if len(words) >= 6 && words[1] == "FLOCK" && words[5] == want {
			return true, nil
		}
	}
	return false, s.Err()
}
