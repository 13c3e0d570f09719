// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package local

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/lazyregexp"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/mountinfo"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// A cluster that has lost both its record and the copy is recognized by its leftovers: processes, mounts, loop devices
// and node directories. They are enough to destroy the cluster, but not to keep managing it. If no data is left, it is
// treated as partially destroyed. If data is left, only a destroy may touch it.

var errUnrecorded = errors.New("cluster.json and its copy in bin are missing")

// remains reconstructs a record, marked as being destroyed, from a cluster's leftovers. It returns nil if nothing is
// left.
func (l *Local) remains() (*record, error) {
	rec := &record{Format: recordFormat, Version: recordVersion, Mode: modePlain, Network: 1, Nodes: map[string]nodeRecord{},
		SideDisk: diskRecord{SizeBytes: 1, FileSystem: "ext4"}, Destroying: true, Unrecorded: true}
	disks := 1
	add := func(node, disk string) {
		if validName(node) {
			rec.Nodes[node] = nodeRecord{Address: "127.0.1.1", Made: true} // placeholder: a destroy needs no address
			n, _ := strconv.Atoi(strings.TrimPrefix(disk, "data"))         // 0 for the side disk
			disks = max(disks, n)
		}
	}
	running, err := l.processes()
	if err != nil {
		return nil, err
	}
	for _, p := range running {
		add(p.node, "")
	}
	mounted, err := mounts(func(m mountinfo.Mount) bool {
		return m.Major == loopMajor && strings.HasPrefix(m.Point, l.nodesDir()+"/")
	})
	if err != nil {
		return nil, err
	}
	for _, m := range mounted {
		rec.Mode = modeRoot
		add(filepath.Base(filepath.Dir(m.Point)), filepath.Base(m.Point))
	}
	known, err := filepath.Glob(filepath.Join(globQuote(l.nodesDir()), "*", "agent.lock"))
	if err != nil {
		return nil, err
	}
	for _, path := range known {
		add(filepath.Base(filepath.Dir(path)), "")
	}
	if len(rec.Nodes) == 0 { // image files alone do not prove that a cluster existed
		return nil, nil
	}
	images, err := l.images()
	if err != nil {
		return nil, err
	}
	for _, path := range images {
		if at := imageRE.FindStringSubmatch(filepath.Base(path)); at != nil {
			rec.Mode = modeRoot
			add(at[1], at[2])
		}
	}
	rec.Stores = slices.Repeat([]diskRecord{rec.SideDisk}, disks)
	if rec.Name, rec.ID, err = l.clusterFromSpecs(rec); err != nil {
		return nil, err
	}
	rec.Name = cmp.Or(rec.Name, filepath.Base(l.dir))
	return rec, nil
}

var imageRE = lazyregexp.New(`^(.+)-(data[0-9]+|side)\.img$`)

// images returns the disk images, including deleted ones that a loop device still has open.
func (l *Local) images() ([]string, error) {
	found, err := filepath.Glob(filepath.Join(globQuote(l.disksDir()), "*.img"))
	if err != nil {
		return nil, err
	}
	attached, err := filepath.Glob("/sys/block/loop*/loop/backing_file")
	for _, file := range attached {
		b, err := os.ReadFile(file)
		if err != nil {
			continue // detached in the meantime
		}
		if path := strings.TrimSuffix(strings.TrimSpace(string(b)), " (deleted)"); filepath.Dir(path) == l.disksDir() {
			found = append(found, path)
		}
	}
	return found, err
}

// clusterFromSpecs returns the cluster's name and ID from the first stored node spec, or empty strings if no node has one.
func (l *Local) clusterFromSpecs(rec *record) (name, id string, err error) {
	for _, node := range slices.Sorted(maps.Keys(rec.Nodes)) {
		if spec, err := l.readSpec(node); err != nil || spec.Cluster.ID != "" {
			return spec.Cluster.Name, spec.Cluster.ID, err
		}
	}
	return "", "", nil
}

// refuseData returns an error if a cluster without a record still has data, which the user may want to keep.
func (l *Local) refuseData(rec *record) error {
	var with []string
	for _, node := range slices.Sorted(maps.Keys(rec.Nodes)) {
		for _, v := range l.volumes(rec, node) {
			for _, path := range []string{v.image, filepath.Join(v.point, "store")} {
				if _, err := os.Lstat(path); path != "" && !errors.Is(err, os.ErrNotExist) && !slices.Contains(with, node) {
					with = append(with, node)
				}
			}
		}
	}
	if len(with) == 0 {
		return nil
	}
	return &problem.Cause{What: "the cluster in " + l.dir + " has lost its record",
		Err:  fmt.Errorf("%w. These nodes still have data: %s", errUnrecorded, strings.Join(with, ", ")),
		Next: "Restore cluster.json. For another cluster, set local.directory to a new directory. " + destroyAdvice}
}
