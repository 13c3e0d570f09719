// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package stores

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/store"
)

// Transfer durably gives the stores to another cluster. It moves the log of each to the name aside in its store, appends that
// name to the journals, and makes the store treat its log as lost. first is called before that, while all stores are locked.
//
// It may be repeated after a crash. The log of the first store moves last, so its directory can hold the record of the decision.
func Transfer(o Options, clusterID, aside string, first func() error) (err error) {
	set := &Set{cfg: o}
	defer func() {
		for _, st := range set.stores {
			err = errors.Join(err, st.lock.Close())
		}
	}()
	for _, s := range o.Stores {
		st, err := openInAnyCluster(s, o)
		if err != nil {
			return fmt.Errorf("store %s: %w", s.Path, err)
		}
		set.stores = append(set.stores, st)
	}
	if err := set.checkOrder(); err != nil {
		return err
	}
	if err := first(); err != nil {
		return err
	}
	for i := range slices.Backward(set.stores) {
		if err := set.ClosedLog(i).transfer(clusterID, aside); err != nil {
			return fmt.Errorf("store %s: %w", set.stores[i].cfg.Path, err)
		}
	}
	return nil
}

// openInAnyCluster is openStoreDir for a store that an interrupted Transfer may have changed.
func openInAnyCluster(s Store, o Options) (*openStore, error) {
	id, err := store.Read(s.Path)
	if err != nil {
		return nil, err
	}
	o.ClusterID, o.NodeID = id.ClusterID, id.NodeID
	return openStoreDir(s, &o)
}

func (l ClosedLog) transfer(clusterID, aside string) error {
	was := l.Identity
	id := store.Identity{
		Cluster: was.Cluster, ClusterID: clusterID, Node: was.Node, NodeID: was.NodeID, StoreID: was.StoreID, Defaults: was.Defaults,
		Bootstrapped: []string{l.Partition},
	}
	if err := store.Rewrite(l.StorePath, id); err != nil {
		return err
	}
	err := l.SetAside(filepath.Join(l.StorePath, aside), "."+aside)
	if errors.Is(err, fs.ErrNotExist) { // an earlier attempt has moved it
		return nil
	}
	return err
}
