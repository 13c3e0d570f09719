// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package local

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"syscall"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/lazyregexp"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/statefile"
)

const (
	recordFormat = "holdfast-local-cluster"
	// recordVersion is what is written. The versions 1 to 3, which releases up to 0.6.0 wrote, only lack fields.
	recordVersion = 4
)

// Modes of a cluster's disks.
const (
	modeRoot  = "loop devices"      // sparse images, mounted
	modePlain = "plain directories" // without root
)

var (
	errRecord  = errors.New("cluster.json is damaged")
	errNewer   = errors.New("cluster.json was written by another version of the provider")
	errForeign = errors.New("the directory contains other files")
	errOther   = errors.New("the directory holds another cluster")
	errChanged = errors.New("it cannot be changed")
	errName    = errors.New("names have up to 63 letters, digits and hyphens, and start and end with a letter or digit")
	errDisk    = errors.New("no such disk")
)

// record is cluster.json, replaced atomically and durably at every change.
type record struct {
	Format  string `json:"format"`
	Version int    `json:"version"`

	Name     string                `json:"name"`
	ID       string                `json:"id"`
	Mode     string                `json:"mode"`
	Network  int                   `json:"network"` // x of 127.0.x.y
	Ports    agentapi.Ports        `json:"ports"`
	Stores   []diskRecord          `json:"stores"`
	SideDisk diskRecord            `json:"side_disk"`
	Nodes    map[string]nodeRecord `json:"nodes"`
	// Destroying is set once a destroy has started. The cluster can then only be destroyed.
	Destroying bool                `json:"destroying,omitempty"`
	Ownership  *platform.Ownership `json:"hold,omitempty"`

	// Stale is set if cluster.json or its copy differs from this record. The next apply rewrites both.
	Stale bool `json:"-"`
	// Unrecorded is set if the record was reconstructed from the cluster's leftovers.
	Unrecorded bool `json:"-"`
}

// diskRecord is a disk that every node has.
type diskRecord struct {
	SizeBytes  int64  `json:"size_bytes"`
	FileSystem string `json:"file_system"`
}

// nodeRecord is one node.
type nodeRecord struct {
	Address string `json:"address"`
	// Made is set once all the node's disks were created. From then on they may hold data.
	Made bool `json:"made,omitempty"`
	// Client marks a node without disks.
	Client bool `json:"client,omitempty"`
	// Pool is the pool that created the node.
	Pool string `json:"pool,omitempty"`
}

func (r *record) equal(o *record) bool { return reflect.DeepEqual(r, o) }

func (r *record) names() []platform.Node {
	var nodes []platform.Node
	for name := range r.Nodes {
		nodes = append(nodes, platform.Node{Name: name})
	}
	slices.SortFunc(nodes, func(a, b platform.Node) int { return strings.Compare(a.Name, b.Name) })
	return nodes
}

// servers returns the number of nodes that have disks.
func (r *record) servers() (n int) {
	for _, node := range r.Nodes {
		if !node.Client {
			n++
		}
	}
	return n
}

func (r *record) clone() *record {
	c := *r
	c.Stores = slices.Clone(r.Stores)
	c.Nodes = map[string]nodeRecord{}
	for name, n := range r.Nodes {
		c.Nodes[name] = n
	}
	return &c
}

// decodeRecord parses cluster.json and validates it strictly, because its names become paths that Destroy removes.
func decodeRecord(b []byte) (*record, error) {
	var head struct {
		Format  string `json:"format"`
		Version int    `json:"version"`
	}
	if err := json.Unmarshal(b, &head); err != nil {
		return nil, fmt.Errorf("%w: %w", errRecord, err)
	}
	switch {
	case head.Format != recordFormat:
		return nil, fmt.Errorf("%w: format %q, want %q", errRecord, head.Format, recordFormat)
	case head.Version < 1 || head.Version > recordVersion:
		return nil, fmt.Errorf("%w: version %d, but this provider supports %d", errNewer, head.Version, recordVersion)
	}
	var r record
	dec := json.NewDecoder(bytes.NewReader(b))
	dec.DisallowUnknownFields()
	if err := dec.Decode(&r); err != nil {
		return nil, fmt.Errorf("%w: %w", errRecord, err)
	}
	switch {
	case r.Name == "" || r.ID == "":
		return nil, fmt.Errorf("%w: name %q, id %q", errRecord, r.Name, r.ID)
	case r.Mode != modeRoot && r.Mode != modePlain:
		return nil, fmt.Errorf("%w: mode %q", errRecord, r.Mode)
	case r.Network < 1 || r.Network > maxNetwork:
		return nil, fmt.Errorf("%w: network %d", errRecord, r.Network)
	case r.Nodes == nil:
		return nil, fmt.Errorf("%w: no nodes", errRecord)
	}
	for _, d := range append(slices.Clone(r.Stores), r.SideDisk) {
		if err := d.check(); err != nil {
			return nil, fmt.Errorf("%w: %w", errRecord, err)
		}
	}
	for name, n := range r.Nodes {
		if !validName(name) {
			return nil, fmt.Errorf("%w: node %q", errRecord, name)
		}
		if ip, err := netip.ParseAddr(n.Address); err != nil || !ip.Is4() || !ip.IsLoopback() || int(ip.As4()[2]) != r.Network {
			return nil, fmt.Errorf("%w: node %s has address %q", errRecord, name, n.Address)
		}
	}
	return &r, nil
}

func (d diskRecord) check() error {
	if d.SizeBytes <= 0 || d.FileSystem != "ext4" && d.FileSystem != "xfs" {
		return fmt.Errorf("%w: %d bytes of %q", errDisk, d.SizeBytes, d.FileSystem)
	}
	return nil
}

var nameRE = lazyregexp.New(`^[a-zA-Z0-9]([a-zA-Z0-9-]{0,61}[a-zA-Z0-9])?$`)

// validName reports whether an agent accepts name. Such a name is also a safe path element.
func validName(name string) bool { return nameRE.MatchString(name) }

// loadRecord returns the record of the cluster in the directory. It returns nil if the directory is free: missing, empty, or
// left by a run that was killed before it created anything.
func (l *Local) loadRecord() (*record, error) {
	rec, err := l.find()
	if err == nil && rec != nil && rec.Unrecorded {
		err = l.refuseData(rec)
	}
	if err != nil {
		return nil, err
	}
	return rec, nil
}

// find returns the cluster in the directory, even one that has data and no record, so that it can be destroyed.
func (l *Local) find() (*record, error) {
	rec, err := l.search()
	if errors.Is(err, errForeign) || rec != nil && rec.Unrecorded {
		// Readers need not hold the lock, so another run may have started a cluster after the record was found missing.
		// The record is the first file written, so a second search finds it.
		return l.search()
	}
	return rec, err
}

// search reads the record, falling back to its copy and then to the cluster's leftovers.
func (l *Local) search() (*record, error) {
	const next = "Set local.directory to an empty or a new directory; this one is unchanged."
	b, err := os.ReadFile(l.recordPath())
	if errors.Is(err, os.ErrPermission) {
		return nil, &problem.Cause{What: "the directory " + l.dir + " cannot be used", Err: err,
			Next: "If it contains a cluster, run as the user who created it, or as root. Otherwise set local.directory to another directory. This step changed nothing."}
	}
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, &problem.Cause{What: "the directory " + l.dir + " cannot be used", Err: err, Next: next}
	}
	if _, expected := l.expected.Load().(string); expected && err != nil {
		if _, err := absent(l.fstab, l.recordPath()); err != nil {
			return nil, err
		}
	}
	var damaged error
	if err == nil {
		rec, err := decodeRecord(b)
		if err == nil {
			copied, _ := os.ReadFile(l.copyPath()) // an unreadable copy counts as stale
			rec.Stale = !bytes.Equal(b, copied)
			return rec, nil
		}
		damaged = err
	}
	if !errors.Is(damaged, errNewer) {
		b, err := os.ReadFile(l.copyPath())
		if err != nil && !errors.Is(err, os.ErrNotExist) && !errors.Is(err, syscall.ENOTDIR) {
			return nil, &problem.Cause{What: "the directory " + l.dir + " cannot be used", Err: err, Next: next}
		}
		if rec, err := decodeRecord(b); err == nil {
			rec.Stale = true
			return rec, nil
		}
		if rec, err := l.remains(); err != nil || rec != nil {
			return rec, err
		}
	}
	if damaged != nil {
		next := "Use the provider that wrote it; this step changed nothing."
		if errors.Is(damaged, errRecord) {
			next = "Restore the file from a copy, or remove it: no process of the cluster is running. This step changed nothing."
		}
		return nil, &problem.Cause{What: "the cluster in " + l.dir + " cannot be read", Err: damaged, Next: next}
	}
	entries, err := os.ReadDir(l.dir)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, &problem.Cause{What: "the directory " + l.dir + " cannot be used", Err: err, Next: next}
	}
	var others []string
	for _, e := range entries {
		if !slices.Contains([]string{filepath.Base(l.lockPath()), filepath.Base(l.recordPath()) + ".new"}, e.Name()) {
			others = append(others, e.Name())
		}
	}
	if len(others) == 0 {
		return nil, nil
	}
	return nil, &problem.Cause{What: "the directory " + l.dir + " is not used",
		Err:  fmt.Errorf("%w: no cluster.json, but %s (%d entries)", errForeign, strings.Join(others[:min(3, len(others))], ", "), len(others)),
		Next: next}
}

func (l *Local) save(rec *record) error {
	rec.Version = recordVersion
	err := rec.write(l.recordPath())
	if err == nil {
		err = os.MkdirAll(l.binDir(), 0o755)
	}
	if err == nil {
		err = rec.write(l.copyPath())
	}
	if err != nil {
		return l.failed("record the cluster", err)
	}
	rec.Stale = false
	return nil
}

// write replaces the file at path. decodeRecord reads it, because it also accepts earlier versions.
func (r *record) write(path string) error {
	file := statefile.File[record]{
		Name: filepath.Base(path), Encoding: statefile.Indented,
		Version: recordVersion, VersionOf: func(v *record) *int { return &v.Version },
	}
	return file.Save(filepath.Dir(path), *r)
}

// merge returns the record for c, given the existing record or nil. It rejects unsupported changes. New nodes have no
// address yet.
func merge(rec *record, c platform.Cluster, mode string) (*record, error) {
	want := &record{Format: recordFormat, Version: recordVersion, Name: c.Name, ID: c.ID, Mode: mode, Ports: c.Ports, Nodes: map[string]nodeRecord{}, Ownership: c.Ownership}
	for _, d := range c.Stores {
		want.Stores = append(want.Stores, diskRecord(d))
	}
	want.SideDisk = diskRecord(c.SideDisk)
	if c.Pool != "" {
		if rec == nil {
			return nil, &problem.Cause{What: "the pool cannot be created", Why: "cluster " + c.Name + " does not exist", Next: "Create the cluster first."}
		}
		want.Stores = rec.Stores
		want.SideDisk = rec.SideDisk
	}
	if rec == nil {
		for _, n := range c.Nodes {
			want.Nodes[n.Name] = nodeRecord{Client: n.Client}
		}
		return want, nil
	}
	refuse := func(err error, what, have, asked, next string) error {
		return &problem.Cause{What: fmt.Sprintf("cluster %s cannot be changed as requested", c.Name),
			Err: fmt.Errorf("%w: %s is %s, but %s is requested", err, what, have, asked), Next: next}
	}
	switch {
	case rec.Name != c.Name:
		return nil, refuse(errOther, "its name", rec.Name, c.Name, "Set local.directory to another directory, or the name to "+rec.Name+"; this step changed nothing.")
	case rec.ID != c.ID:
		return nil, refuse(errOther, "its id", rec.ID, c.ID, "Import that one, or set local.directory to another directory; this step changed nothing.")
	case rec.Destroying:
		return nil, refuse(errChanged, "its state", "partially destroyed (a destroy was interrupted)", "a cluster", "Run terraform destroy again to finish, then apply.")
	case rec.Mode != mode:
		return nil, refuse(errChanged, "mode", rec.Mode, mode, "Apply as the user who created the cluster.")
	case len(rec.Stores) != len(want.Stores):
		return nil, refuse(errChanged, "the number of stores", fmt.Sprint(len(rec.Stores)), fmt.Sprint(len(want.Stores)), "Keep it, or create a new cluster.")
	}
	disk := func(d diskRecord) string { return fmt.Sprintf("%s of %d bytes", d.FileSystem, d.SizeBytes) }
	const keep = "The local platform cannot change existing disks: keep the value, or create a new cluster."
	for i, d := range rec.Stores {
		if d != want.Stores[i] {
			return nil, refuse(errChanged, fmt.Sprintf("stores[%d]", i), disk(d), disk(want.Stores[i]), keep)
		}
	}
	if rec.SideDisk != want.SideDisk {
		return nil, refuse(errChanged, "side_disk", disk(rec.SideDisk), disk(want.SideDisk), keep)
	}
	next := rec.clone()
	next.Ports = c.Ports
	for _, n := range c.Nodes {
		was, ok := next.Nodes[n.Name]
		if ok && was.Client != n.Client {
			kind := map[bool]string{true: "a client", false: "a server"}
			return nil, refuse(errChanged, "node "+n.Name, kind[was.Client], kind[n.Client], "Remove the node, and add it again.")
		}
		if !ok {
			next.Nodes[n.Name] = nodeRecord{Client: n.Client, Pool: c.Pool}
		}
	}
	return next, nil
}
