// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package env holds what the provider shares with its resources: the platforms that reach clusters, the path of the
// holdfast binary, and the progress log. Remote platforms are cached for the life of the process, so there is one
// platform per location and one SSH connection per machine.
package env

import (
	"errors"
	"fmt"
	"sync"

	"github.com/hashicorp/terraform-plugin-framework/diag"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/sshhost"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/env/apiclient"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/env/progress"
)

// ErrUnknown is wrapped by the error of Open if the provider's configuration is not known yet. During a plan, the
// configuration may depend on resources that have not been created.
var ErrUnknown = errors.New("the provider's configuration is not known yet")

// Env is the ProviderData of every resource and data source.
type Env struct {
	// Local returns the platform of the local cluster in directory, an absolute path. It has no side effects.
	Local func(directory string) (platform.Platform, error)
	// SSH returns the platform of a cluster whose machines are reached over SSH. It does not connect. It fails if the
	// provider's configuration is invalid or not known yet.
	SSH func(machines map[string]spec.Machine) (platform.Platform, error)
	// GCE returns the platform of a Compute Engine cluster, which is sufficient to observe and destroy the cluster. It
	// sends no requests, and fails in the same cases as SSH.
	GCE func(project, cluster string) (*gce.Platform, error)
	// Binary is the provider's "binary" setting, or empty if unset.
	Binary string
	// BinaryUnknown means that the setting's value is not known yet.
	BinaryUnknown bool
	// ReadOnly means that the provider only checks for drift. Remote platforms then have the permissions of an observer.
	ReadOnly bool
	// API configures access to a cluster without its agents. APIUnknown names an attribute of it that is not known yet.
	// Its token also applies to requests through the agents, so it is set whenever it is known.
	API        apiclient.Config
	APIUnknown string
	Default    DefaultCluster
	Progress   *progress.Log
	Adopted    Adoptions
	Changes    ServerChanges
	Unplanned  Unplanned
	// HostKeys has the keys that the states of clusters pin. They apply to the connections of all resources.
	HostKeys sshhost.PinStore

	connections connections

	mu struct {
		sync.Mutex
		opened map[string]platform.Platform // remote platforms, by location
		made   map[string]bool              // locations where this process has started to create a cluster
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

// Refreshed reports whether this process has refreshed a cluster. It is always false in the process that applies a plan.
func (e *Env) Refreshed(id string) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.mu.read[id]
}

// ClaimLocation records that a cluster is being created at l, and reports whether it is the first one there in this process. A
// process serves one apply, whose resources are created concurrently.
func (e *Env) ClaimLocation(l spec.Location) bool {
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

// Open returns the platform of the cluster at l. Remote platforms are cached, so that all callers share their
// connections.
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

// OpenCluster returns the platform that can create the cluster or pool d.
func (e *Env) OpenCluster(d spec.Cluster) (platform.Platform, error) {
	if d.Cloud != nil {
		return e.OpenFor(d.Location, *d.Cloud)
	}
	return e.Open(d.Location)
}

// OpenFor is like Open for callers that create machines on Compute Engine. The platform shares its connections with the
// one that Open returns.
func (e *Env) OpenFor(l spec.Location, machines model.Machines) (platform.Platform, error) {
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

// Of returns the Env in providerData. It returns nil while Terraform validates the configuration.
func Of(providerData any, diagnostics *diag.Diagnostics) *Env {
	e, ok := providerData.(*Env)
	if !ok && providerData != nil { // nil until the provider is configured; nothing is called before that
		diagnostics.AddError("The provider is not configured", fmt.Sprintf("the provider passed %T, which is a bug in the provider: please report it", providerData))
	}
	return e
}
