// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package compute

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
)

// listing holds instances and disks, regardless of their owner.
type listing struct {
	Instances    []model.Instance
	Disks        []model.Disk
	Unresponsive []string // zones that did not respond
}

// add merges the resources that l does not have yet.
func (l *listing) add(more listing) {
	has := l.locations()
	for _, i := range more.Instances {
		if !has[model.Location{Zone: i.Zone, Name: i.Name}] {
			l.Instances = append(l.Instances, i)
		}
	}
	for _, d := range more.Disks {
		if !has[model.Location{Zone: d.Zone, Name: d.Name, IsDisk: true}] {
			l.Disks = append(l.Disks, d)
		}
	}
	slices.SortStableFunc(l.Instances, func(a, b model.Instance) int { return cmp.Compare(a.Name, b.Name) })
	slices.SortStableFunc(l.Disks, func(a, b model.Disk) int { return cmp.Compare(a.Name, b.Name) })
	l.Unresponsive = slices.Compact(slices.Sorted(slices.Values(slices.Concat(l.Unresponsive, more.Unresponsive))))
}

func (l *listing) locations() map[model.Location]bool {
	all := map[model.Location]bool{}
	for _, i := range l.Instances {
		all[model.Location{Zone: i.Zone, Name: i.Name}] = true
	}
	for _, d := range l.Disks {
		all[model.Location{Zone: d.Zone, Name: d.Name, IsDisk: true}] = true
	}
	return all
}

// List returns the instances and disks that match a filter.
func (c *Client) List(ctx context.Context, filter string) (listing, error) {
	var l listing
	var errs [2]error
	var silent [2][]string
	var wg sync.WaitGroup
	wg.Go(func() { l.Instances, silent[0], errs[0] = c.listInstances(ctx, filter) })
	wg.Go(func() { l.Disks, silent[1], errs[1] = c.listDisks(ctx, filter) })
	wg.Wait()
	l.Unresponsive = slices.Compact(slices.Sorted(slices.Values(slices.Concat(silent[0], silent[1]))))
	return l, cmp.Or(errs[0], errs[1])
}

// search completes o from l, the listing by label. It makes no request if every node has all of its parts. If exhaustive is
// set, it also requests the data disks of every configured node, in each zone where the node may be.
func (c *Client) search(ctx context.Context, cfg model.Config, o model.Observed, l listing, exhaustive bool) (model.Observed, error) {
	absent := map[model.Location]bool{}
	for listed := false; ; listed = true {
		o.Unresponsive = l.Unresponsive
		o = o.Identify(cfg, l.Instances, l.Disks)
		has := l.locations()
		missing := slices.DeleteFunc(o.Expected(cfg, exhaustive), func(at model.Location) bool {
			return has[at] || absent[at] || slices.Contains(l.Unresponsive, at.Zone)
		})
		var more listing
		var err error
		switch {
		case !listed && (len(missing) > 0 || o.LacksNode(cfg)):
			more, err = c.List(ctx, model.NameFilter(cfg.Cluster))
		case len(missing) > 0:
			more, err = c.getAll(ctx, missing)
			for _, at := range missing {
				absent[at] = true // harmless for a part that getAll found, which l then contains
			}
		default:
			return o, nil
		}
		if err != nil {
			return model.Observed{}, err
		}
		l.add(more)
	}
}

// getAll requests parts by name, and returns those that exist. Any failure other than 404 is an error.
func (c *Client) getAll(ctx context.Context, wanted []model.Location) (listing, error) {
	instances, disks, errs := make([]model.Instance, len(wanted)), make([]model.Disk, len(wanted)), make([]error, len(wanted))
	var wg sync.WaitGroup
	for n, at := range wanted {
		wg.Go(func() {
			if at.IsDisk {
				disks[n], errs[n] = c.getDisk(ctx, at.Zone, at.Name)
			} else {
				instances[n], errs[n] = c.GetInstance(ctx, at.Zone, at.Name)
			}
		})
	}
	wg.Wait()
	if n := slices.IndexFunc(errs, func(err error) bool { return err != nil && !errors.Is(err, model.ErrNotFound) }); n >= 0 {
		return listing{}, errs[n]
	}
	return listing{
		Instances: slices.DeleteFunc(instances, func(i model.Instance) bool { return i.Name == "" }),
		Disks:     slices.DeleteFunc(disks, func(d model.Disk) bool { return d.Name == "" }),
	}, nil
}
