// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package repair

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/damage"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/membership"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/refill"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/stores"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/store"
)

// attemptBackoff is the pause between the attempts of a stopped server, each of which makes the others read their logs.
var attemptBackoff = retry.Backoff{Min: 100 * time.Millisecond, Max: time.Second}

// A Method is a way to repair a partition that does not start. The cheaper one comes first.
type Method int

const (
	// Refill fetches the damaged entries or snapshot from other servers.
	Refill Method = iota
	// Rejoin sets the partition aside, so that the server joins under a new ID.
	Rejoin
)

// Stopped is a server whose start has failed because of a corrupt file.
type Stopped struct {
	Stores     *stores.Set // locked
	Partitions int
	Servers    []contract.Server
	Mux        *peernet.Mux // listens, but does not serve yet
	Clock      *stores.Deadline
	// Wait is how long Repair keeps trying while the other servers have no leader.
	Wait   time.Duration
	Logger hclog.Logger
}

// Repair repairs the partition of the i-th store with the first method, from first on, that is possible, and returns that
// method. Meanwhile it supplies the server's intact data to other damaged servers. Its errors are those of SetAside.
func (s Stopped) Repair(ctx context.Context, i int, cause *vfs.CorruptError, first Method) (Method, error) {
	a := attempts{Stopped: s, store: i, cause: cause, first: first, open: map[int]*refill.Partition{}}
	defer a.closeAll()
	a.unreadable = a.supply(ctx, i)
	s.Mux.ServeOnly(peernet.KindRefill)
	method, err := a.try(ctx)
	if !errors.Is(err, membership.ErrNoMajority) {
		return method, err
	}
	s.Logger.Warn("waiting for other servers to repair the partition", "partition", store.PartitionName(i), "cause", cause, "why", err)
	for other := range s.Partitions { // another server may be waiting for one of these
		if other == i {
			continue
		}
		if err := a.supply(ctx, other); err != nil {
			s.Logger.Warn("cannot supply a partition to other servers", "partition", store.PartitionName(other), "error", err)
		}
	}
	end := time.Now().Add(s.Wait)
	for n := 1; errors.Is(err, membership.ErrNoMajority) && time.Now().Before(end); n++ {
		if !retry.Sleep(ctx, attemptBackoff.Delay(n)) {
			break
		}
		method, err = a.try(ctx)
	}
	return method, err
}

// attempts is the state of one call of Repair.
type attempts struct {
	Stopped
	store int
	cause *vfs.CorruptError
	first Method

	open       map[int]*refill.Partition // by store
	unreadable error                     // why the damaged partition is not among them
	suppliers  sync.WaitGroup

	mu struct {
		sync.Mutex
		closed bool // no more suppliers start
	}
}

// supply opens a partition, and offers its data to the other servers.
func (a *attempts) supply(ctx context.Context, i int) error {
	name := store.PartitionName(i)
	var p *refill.Partition
	err := a.Clock.Extend(store.ReadTime(a.Stores.ClosedLog(i).StorePath), func() (err error) {
		p, err = refill.Open(refill.Options{
			Stores: a.Stores, Store: i, Servers: a.Servers, Endpoint: a.Mux.Endpoint(name),
			Progress: a.Clock.Progress, Logger: a.Logger.With("partition", name),
			MakeRoom: a.makeRoom,
		})
		return err
	})
	if err != nil {
		return err
	}
	a.open[i] = p
	p.Supply(ctx, a.spawn)
	return nil
}

// makeRoom deletes as much evidence as a refill needs. Without a leader, data that was set aside stays.
func (a *attempts) makeRoom(bytes int64) error {
	log := a.Stores.ClosedLog(a.store)
	disk := log.QuerySize()
	spare := disk.Free - bytes
	if disk.Total == 0 || spare >= 0 {
		return nil
	}
	expired, _ := damage.Expire(damage.KeptInStore(log.StorePath, log.Partition), spare, func(string) damage.Copy { return damage.Unproven })
	if spare+damage.Bytes(expired) < 0 {
		return fmt.Errorf("%w: %d MB are free, and a repaired copy needs %d", damage.ErrNoSpace, disk.Free>>20, bytes>>20+1)
	}
	deleteEvidence(expired, a.Logger)
	return nil
}

func (a *attempts) spawn(serve func()) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !a.mu.closed {
		a.suppliers.Go(serve)
	}
	return !a.mu.closed
}

// closeAll lets the transfers to other servers finish, and closes the partitions.
func (a *attempts) closeAll() {
	a.mu.Lock()
	a.mu.closed = true
	a.mu.Unlock()
	a.suppliers.Wait()
	for _, p := range a.open {
		if err := p.Close(); err != nil {
			a.Logger.Warn("could not close a log after a repair", "error", err)
		}
	}
}

// try makes one attempt with each method.
func (a *attempts) try(ctx context.Context) (Method, error) {
	a.Clock.Progress()
	notRefilled := a.refill(ctx)
	if notRefilled == nil {
		a.consumeAllowance()
		return Refill, nil
	}
	log := a.Stores.ClosedLog(a.store)
	server := Offline{Log: log, Servers: a.Servers, Endpoint: a.Mux.Endpoint(log.Partition), Settings: a.settings(), Logger: a.Logger}
	err := server.SetAside(ctx, a.cause)
	switch {
	case err == nil:
		a.Logger.Info("the partition could not be repaired from other servers", "partition", log.Partition, "why", notRefilled)
		a.consumeAllowance()
		return Rejoin, nil
	case errors.Is(err, damage.ErrNoSpace) && errors.Is(notRefilled, refill.ErrNoCopy) && len(a.Servers) > 1:
		err = fmt.Errorf("%w, or do not respond; %w", membership.ErrNoMajority, err) // a refill may need less space
	case errors.Is(notRefilled, refill.ErrDisabled), errors.Is(notRefilled, damage.ErrRecurring), errors.Is(a.cause, vfs.ErrOlderStore):
		return Rejoin, err // it has the same reason
	}
	return Rejoin, fmt.Errorf("this server cannot restore the file from others: %v; %w", notRefilled, err) //nolint:errorlint // only the refusal classifies the error
}

func (a *attempts) refill(ctx context.Context) error {
	switch {
	case a.first > Refill:
		return errors.New("the start failed again after such a repair")
	case errors.Is(a.cause, vfs.ErrOlderStore):
		return vfs.ErrOlderStore // it may have forgotten a vote, so it must not keep its ID
	case a.unreadable != nil:
		return a.unreadable
	}
	result, err := a.open[a.store].Restore(ctx, a.cause, autoRepair(a.settings()))
	if err != nil {
		return err
	}
	partition := store.PartitionName(a.store)
	stats := newStats(partition)
	stats.found.Add(1) // a start that fails has no registry of findings
	stats.repairs.Add(1)
	stats.fetched.Add(float64(result.Bytes))
	a.Logger.Warn("repaired a corrupt file from other servers: this server keeps its ID and its vote",
		"partition", partition, "file", a.cause.Path, "error", a.cause.Err, "from", result.Sources,
		"entries", result.Entries, "snapshot_index", result.Snapshot, "bytes", result.Bytes, "kept_in", result.Evidence)
	return nil
}
