// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package env is what the provider hands to its resources: where clusters are and the
// platforms that reach them, the holdfast binary, and where progress goes. It keeps
// what was opened over SSH: one platform per place, one connection per machine of it,
// for as long as the process lives.
package env

import (
	"errors"
	"fmt"
	"sync"

	"github.com/hashicorp/terraform-plugin-framework/diag"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/env/apiclient"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/env/progress"
)

// ErrUnknown is returned, wrapped, by Open where the provider's own configuration is not
// known yet: while planning, it may come from what is not there yet.
var ErrUnknown = errors.New("the provider's configuration is not known yet")

// Env is the ProviderData of every resource and data source.
type Env struct {
	// Local returns the platform of the cluster on this machine that lives in
	// directory, which is absolute. It touches nothing.
	Local func(directory string) (platform.Platform, error)
	// SSH returns the platform of the cluster on machines that are reached over SSH. It
	// connects nowhere. Its error says where the provider's own configuration does not
	// do, or is not known yet.
	SSH func(machines map[string]spec.Machine) (platform.Platform, error)
	// GCE returns the platform of the cluster in a place of Compute Engine, which can be observed and destroyed.
	// It asks nobody. Its error is as SSH's.
	GCE func(project, cluster string) (*gce.Platform, error)
	// Binary is the provider's own setting, empty where it has none.
	Binary string
	// BinaryUnknown: it has one that is not known yet.
	BinaryUnknown bool
	// API is how to reach a cluster without its agents. APIUnknown names a part of it that is not known yet.
	API        apiclient.Config
	APIUnknown string
	Progress   *progress.Log
	Adopted    Adoptions

	mu struct {
		sync.Mutex
		opened map[string]platform.Platform // of machines, by location
		made   map[string]bool              // locations in which a cluster is made
		read   map[string]bool              // IDs of the clusters that were refreshed
	}
}

// MarkRefreshed records that this process has refreshed a cluster.
func (e *Env) MarkRefreshed(id string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.mu.read == nil {
		e.mu.read = map[string]bool{}
	}
	e.mu.read[id] = true
}

// Refreshed reports whether this process has refreshed a cluster. The process that applies a plan never has.
func (e *Env) Refreshed(id string) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.mu.read[id]
}

// First tells whether nobody has begun yet to make a cluster in the place, in this process: that is one apply, and
// its resources are made at once.
func (e *Env) First(l spec.Location) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	where := l.String()
	if e.mu.made[where] {
		return false
	}
	if e.mu.made == nil {
		e.mu.made = map[string]bool{}
	}
	e.mu.made[where] = true
	return true
}

// Open returns the platform of the cluster in a place: the same one each time, so that
// all who ask share the connections.
func (e *Env) Open(l spec.Location) (platform.Platform, error) {
	if !l.Remote() {
		return e.Local(l.Directory)
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	where := l.String()
	if p, ok := e.mu.opened[where]; ok {
		return p, nil
	}
	p, err := e.open(l)
	if err != nil {
		return nil, err
	}
	if e.mu.opened == nil {
		e.mu.opened = map[string]platform.Platform{}
	}
	e.mu.opened[where] = p
	return p, nil
}

func (e *Env) open(l spec.Location) (platform.Platform, error) {
	if l.Project != "" {
		return e.GCE(l.Project, l.Cluster)
	}
	return e.SSH(l.Machines)
}

// OpenFor is Open for who makes a cluster of machines on Compute Engine. On the same connections as
// that of Open.
func (e *Env) OpenFor(l spec.Location, machines gce.Machines) (platform.Platform, error) {
	p, err := e.Open(l)
	if err != nil {
		return nil, err
	}
	at, ok := p.(*gce.Platform)
	if !ok {
		return nil, fmt.Errorf("%s is not a Compute Engine location", l)
	}
	return at.For(machines)
}

// Of reads ProviderData. It is nil while Terraform validates.
func Of(providerData any, diagnostics *diag.Diagnostics) *Env {
	e, ok := providerData.(*Env)
	if !ok && providerData != nil { // nil until the provider is configured; nothing is called before that
		diagnostics.AddError("The provider is not configured", fmt.Sprintf("the provider passed %T, which is a bug in the provider: please report it", providerData))
	}
	return e
}
