// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/failover"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/repair"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/replica"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/stores"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/server/frontend"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// A corruptPartition is the error of a start that found a corrupt file in the partition of a store.
type corruptPartition struct {
	store int
	file  *vfs.CorruptError
}

func (e *corruptPartition) Error() string   { return e.file.Error() }
func (e *corruptPartition) Unwrap() []error { return []error{ErrLogDamaged, e.file} }

// setAside renames the data of a partition that is corrupt, if the leader permits that. The node must not be running.
func setAside(ctx context.Context, cfg Config, corrupt *corruptPartition) error {
	n := &Node{cfg: cfg, log: cfg.Logger, front: frontend.New(cfg.frontend())}
	defer n.front.Close()
	done := make(chan error, 1) // buffered: the caller may be gone
	go func() {
		set, err := stores.Lock(n.storeOptions())
		if err == nil {
			log := set.ClosedLog(corrupt.store)
			server := repair.Offline{Log: log, Servers: cfg.Servers, Endpoint: n.front.Mux().Endpoint(log.Partition), Settings: set.CachedSettings(), Logger: n.log}
			err = errors.Join(server.SetAside(ctx, corrupt.file), set.Unlock(ctx))
		}
		done <- err
	}()
	select {
	case err := <-done:
		return err
	case <-time.After(cfg.OpenTimeout + askTimeout):
		return fmt.Errorf("%w: one of the disks of %s does not respond", failover.ErrHung, cfg.paths())
	}
}

// askTimeout is longer than a request to the other servers can take.
const askTimeout = 10 * time.Second

// activeSettings returns the cluster's settings. Until the replica has caught up, its state machine may be outdated, so
// the cached settings are returned instead.
func (n *Node) activeSettings(defaultPartition *replica.Replica) kv.Settings {
	if defaultPartition.Status().CaughtUp {
		return defaultPartition.State().Settings()
	}
	return kv.Settings{Set: n.stores.CachedSettings()}
}
