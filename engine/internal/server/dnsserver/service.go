// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package dnsserver

import (
	"iter"
	"slices"
	"strings"
	"sync"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/proximity"
)

// A Service holds the instances of one version of a service, from which queries take random samples. It is immutable
// and safe for concurrent use, so a Catalog should keep it until the service changes.
type Service struct {
	all              []*Instance
	healthy, passing func() *tagIndex // built on first use
}

// NewService returns the Service that consists of catalog entries. It retains the slice.
func NewService(entries []api.ServiceEntry) *Service { return ServiceOf(instancesOf(entries)) }

// ServiceOf returns the Service that consists of instances, which other versions may share. It retains the slice.
func ServiceOf(all []*Instance) *Service {
	return &Service{
		all:     all,
		healthy: sync.OnceValue(func() *tagIndex { return newTagIndex(all, false) }),
		passing: sync.OnceValue(func() *tagIndex { return newTagIndex(all, true) }),
	}
}

// served returns the instances that DNS serves.
func (s *Service) served(onlyPassing bool) *tagIndex {
	if onlyPassing {
		return s.passing()
	}
	return s.healthy()
}

// excludes reports whether a check with that status keeps an instance out of DNS.
func excludes(status string, onlyPassing bool) bool {
	return status == api.HealthCritical || onlyPassing && status == api.HealthWarning
}

// A tagIndex groups the instances of a service by their tags, in lower case.
type tagIndex struct {
	all      group
	byTag    map[string]group
	branches map[string]bool // the parts of tags that follow a dot
}

func newTagIndex(all []*Instance, onlyPassing bool) *tagIndex {
	x := &tagIndex{byTag: map[string]group{}, branches: map[string]bool{}}
	for _, i := range all {
		if excludes(i.status, onlyPassing) {
			continue
		}
		x.all = x.all.with(i)
		for _, tag := range i.tags {
			x.byTag[tag] = x.byTag[tag].with(i)
			for _, rest, ok := strings.Cut(tag, "."); ok; _, rest, ok = strings.Cut(rest, ".") {
				x.branches[rest] = true
			}
		}
	}
	return x
}

// group returns the instances with a tag, or all if it is empty.
func (x *tagIndex) group(tag string) group {
	if tag == "" {
		return x.all
	}
	return x.byTag[tag]
}

// A group is the instances that one name refers to.
type group struct {
	instances []*Instance // those with a valid address
	exists    bool        // it has an instance, valid or not
	v4, v6    bool        // an instance has an address of that family
	ordered   bool        // the order of the instances must be kept
}

func (g group) with(i *Instance) group {
	g.exists = true
	if i.valid {
		g.instances, g.v4, g.v6 = append(g.instances, i), g.v4 || i.V4.IsValid(), g.v6 || i.V6.IsValid()
	}
	return g
}

// orderedGroup returns a group of all entries, whatever their health.
func orderedGroup(entries []api.ServiceEntry) group {
	g := group{ordered: true}
	for _, i := range instancesOf(entries) {
		g = g.with(i)
	}
	return g
}

// sample yields each instance once, in a uniformly random order unless the group is ordered. Its cost depends only on
// how many the caller takes.
func (g group) sample() iter.Seq[*Instance] {
	if g.ordered {
		return slices.Values(g.instances)
	}
	return proximity.Shuffled(g.instances)
}
