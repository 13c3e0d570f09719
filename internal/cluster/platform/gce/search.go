// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"sync"
)

// A listing omits resources that have lost their labels, and may omit any other for a while. So the absence of a part
// counts only if the API also answers a request for its name with 404.

// location is the zone and name of a part.
type location struct {
	zone, name string
	disk       bool
}

// listing holds instances and disks, regardless of their owner.
type listing struct {
	instances    []instance
	disks        []disk
	unresponsive []string // zones that did not respond
}

// add merges the resources that l does not have yet.
func (l *listing) add(more listing) {
	has := l.locations()
	for _, i := range more.instances {
		if !has[location{zone: i.zone, name: i.name}] {
			l.instances = append(l.instances, i)
		}
	}
	for _, d := range more.disks {
		if !has[location{d.zone, d.name, true}] {
			l.disks = append(l.disks, d)
		}
	}
	slices.SortStableFunc(l.instances, func(a, b instance) int { return cmp.Compare(a.name, b.name) })
	slices.SortStableFunc(l.disks, func(a, b disk) int { return cmp.Compare(a.name, b.name) })
	l.unresponsive = slices.Compact(slices.Sorted(slices.Values(slices.Concat(l.unresponsive, more.unresponsive))))
}

func (l *listing) locations() map[location]bool {
	all := map[location]bool{}
	for _, i := range l.instances {
		all[location{zone: i.zone, name: i.name}] = true
	}
	for _, d := range l.disks {
		all[location{d.zone, d.name, true}] = true
	}
	return all
}

// list returns the instances and disks that match a filter.
func (c *client) list(ctx context.Context, filter string) (listing, error) {
	var l listing
	var errs [2]error
	var silent [2][]string
	var wg sync.WaitGroup
	wg.Go(func() { l.instances, silent[0], errs[0] = c.listInstances(ctx, filter) })
	wg.Go(func() { l.disks, silent[1], errs[1] = c.listDisks(ctx, filter) })
	wg.Wait()
	l.unresponsive = slices.Compact(slices.Sorted(slices.Values(slices.Concat(silent[0], silent[1]))))
	return l, cmp.Or(errs[0], errs[1])
}

// search completes o from l, the listing by label. It makes no request if every node has all of its parts. If exhaustive is
// set, it also requests the data disks of every configured node, in each zone where the node may be.
func (c *client) search(ctx context.Context, cfg Config, o observed, l listing, exhaustive bool) (observed, error) {
	absent := map[location]bool{}
	for listed := false; ; listed = true {
		o.unresponsive = l.unresponsive
		o = o.identify(cfg, l.instances, l.disks)
		has := l.locations()
		missing := slices.DeleteFunc(o.expected(cfg, exhaustive), func(at location) bool {
			return has[at] || absent[at] || slices.Contains(l.unresponsive, at.zone)
		})
		var more listing
		var err error
		switch {
		case !listed && (len(missing) > 0 || o.lacksNode(cfg)):
			more, err = c.list(ctx, byPrefix(cfg.Cluster))
		case len(missing) > 0:
			more, err = c.getAll(ctx, missing)
			for _, at := range missing {
				absent[at] = true // unless it is in more
			}
		default:
			return o, nil
		}
		if err != nil {
			return observed{}, err
		}
		l.add(more)
	}
}

// byPrefix is a filter for all names that the cluster's instances and disks can have.
func byPrefix(cluster string) string {
	const shortest = maxInstanceName - len("-01234567") - 1 // what fit keeps, without a trailing hyphen
	prefix := cluster + "-"
	return fmt.Sprintf("name eq %q", regexp.QuoteMeta(prefix[:min(len(prefix), shortest)])+".*")
}

// lacksNode reports whether no part of a configured node was found, or no machine at all.
func (o observed) lacksNode(cfg Config) bool {
	return len(o.instances) == 0 || slices.ContainsFunc(cfg.names(), func(node string) bool { return o.zoneOf(node) == "" })
}

// expected returns the parts that should exist, judging by the other parts of their nodes and by the reserved addresses.
func (o observed) expected(cfg Config, exhaustive bool) []location {
	all := map[location]bool{}
	expect := func(node, zone string, stores int, local bool) {
		name := instanceName(cfg.Cluster, node)
		all[location{zone: zone, name: name}], all[location{zone, name, true}] = true, true
		for i := range stores {
			all[location{zone, diskName(cfg.Cluster, node, sideRole), true}] = true
			if !local || exhaustive {
				all[location{zone, diskName(cfg.Cluster, node, dataRole(i)), true}] = true
			}
		}
	}
	seen, local, most := map[string]bool{}, map[string]bool{}, max(1, len(cfg.Stores))
	for _, i := range o.instances {
		seen[i.node()], local[i.node()], most = true, i.local(), max(most, storesOf(i.labels))
		expect(i.node(), i.zone, storesOf(i.labels), i.local())
		for _, a := range i.disks {
			if !a.boot && roleSuffix.MatchString(a.disk) {
				all[location{i.zone, a.disk, true}] = true
			}
		}
	}
	for _, d := range o.disks {
		seen[d.node()], most = true, max(most, storesOf(d.labels))
		expect(d.node(), d.zone, storesOf(d.labels), local[d.node()])
	}
	for _, a := range o.reservedFor(cfg.Cluster) {
		if !seen[a.node] || exhaustive {
			expect(a.node, a.zone, most, false)
		}
	}
	for node, n := range cfg.Nodes {
		for _, zone := range append([]string{n.Zone}, cfg.Zones...) {
			if exhaustive && zone != "" {
				expect(node, zone, most, false)
			}
		}
	}
	return slices.Collect(maps.Keys(all))
}

// getAll requests parts by name, and returns those that exist. Any failure other than 404 is an error.
func (c *client) getAll(ctx context.Context, wanted []location) (listing, error) {
	instances, disks, errs := make([]instance, len(wanted)), make([]disk, len(wanted)), make([]error, len(wanted))
	var wg sync.WaitGroup
	for n, at := range wanted {
		wg.Go(func() {
			if at.disk {
				disks[n], errs[n] = c.getDisk(ctx, at.zone, at.name)
			} else {
				instances[n], errs[n] = c.getInstance(ctx, at.zone, at.name)
			}
		})
	}
	wg.Wait()
	if n := slices.IndexFunc(errs, func(err error) bool { return err != nil && !errors.Is(err, ErrNotFound) }); n >= 0 {
		return listing{}, errs[n]
	}
	return listing{
		instances: slices.DeleteFunc(instances, func(i instance) bool { return i.name == "" }),
		disks:     slices.DeleteFunc(disks, func(d disk) bool { return d.name == "" }),
	}, nil
}
