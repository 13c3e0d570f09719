// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package emulator

import (
	"fmt"
	"net/http"
	"slices"

	"cloud.google.com/go/compute/apiv1/computepb"
)

// checkScope rejects unknown projects, zones and regions.
func (s *Server) checkScope(r *request) error {
	if p := r.params["project"]; !s.serves(r) {
		if r.method.Resource() == "images" && !r.method.Mutates() && s.publicProject(p) {
			return nil
		}
		return &HTTPError{Status: http.StatusNotFound, Reason: "notFound", Message: fmt.Sprintf("The resource 'projects/%s' was not found", p)}
	}
	if z, ok := r.params["zone"]; ok && r.method.Resource() != "zones" && !slices.Contains(s.config.Zones, z) {
		return invalid("zone", z, "Unknown zone.")
	}
	if region, ok := r.params["region"]; ok && r.method.Resource() != "regions" && !slices.Contains(s.regions(), region) {
		return invalid("region", region, "Unknown region.")
	}
	return nil
}

// regions returns the regions of the configured zones, in order of first appearance.
func (s *Server) regions() []string {
	var regions []string
	for _, z := range s.config.Zones {
		if r := regionOf(z); !slices.Contains(regions, r) {
			regions = append(regions, r)
		}
	}
	return regions
}

func (s *Server) zoneLink(zone string) string {
	return ref{s.config.Project, "", "zones", zone}.link()
}

func (s *Server) regionLink(region string) string {
	return ref{s.config.Project, "", "regions", region}.link()
}

func (s *Server) zoneMessageLocked(zone string) *computepb.Zone {
	status := "UP"
	if s.mu.out[zone] {
		status = "DOWN"
	}
	return &computepb.Zone{
		Kind: new("compute#zone"), Id: new(catalogueID(zone)), Name: &zone, Description: &zone, SelfLink: new(s.zoneLink(zone)),
		Region: new(s.regionLink(regionOf(zone))), Status: &status, CreationTimestamp: new(catalogueTimestamp),
	}
}

func (s *Server) regionMessageLocked(region string) *computepb.Region {
	m := &computepb.Region{
		Kind: new("compute#region"), Id: new(catalogueID(region)), Name: &region, Description: &region, SelfLink: new(s.regionLink(region)),
		Status: new("UP"), CreationTimestamp: new(catalogueTimestamp), Quotas: s.quotasLocked(region),
	}
	for _, z := range s.config.Zones {
		if regionOf(z) == region {
			m.Zones = append(m.Zones, s.zoneLink(z))
		}
	}
	return m
}

func getZone(s *Server, r *request) (answer, error) {
	if !slices.Contains(s.config.Zones, r.name()) {
		return nil, notFound(s.ref(r).path())
	}
	return s.zoneMessageLocked(r.name()), nil
}

func listZones(s *Server, r *request) (answer, error) {
	var rows []*computepb.Zone
	for _, z := range s.config.Zones {
		rows = append(rows, s.zoneMessageLocked(z))
	}
	return list(r, &computepb.ZoneList{Kind: new("compute#zoneList")}, rows)
}

func getRegion(s *Server, r *request) (answer, error) {
	if !slices.Contains(s.regions(), r.name()) {
		return nil, notFound(s.ref(r).path())
	}
	return s.regionMessageLocked(r.name()), nil
}

func listRegions(s *Server, r *request) (answer, error) {
	var rows []*computepb.Region
	for _, region := range s.regions() {
		rows = append(rows, s.regionMessageLocked(region))
	}
	return list(r, &computepb.RegionList{Kind: new("compute#regionList")}, rows)
}

func getProject(s *Server, r *request) (answer, error) {
	name := s.config.Project
	return &computepb.Project{
		Kind: new("compute#project"), Id: new(catalogueID(name)), Name: &name, SelfLink: new(apiRoot + "projects/" + name), CreationTimestamp: new(catalogueTimestamp),
		DefaultServiceAccount: new(s.defaultServiceAccount()), CommonInstanceMetadata: &computepb.Metadata{Kind: new("compute#metadata"), Fingerprint: new(fingerprint()), Items: s.mu.metadata},
		Quotas: s.quotasLocked(""), DefaultNetworkTier: new("PREMIUM"),
	}, nil
}

// AddProjectMetadata adds an item to the project's metadata. Guests do not see it.
func (s *Server) AddProjectMetadata(key, value string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.metadata = append(s.mu.metadata, &computepb.Items{Key: &key, Value: &value})
}

// projectNumber is the project's number, which appears in its default service account.
const projectNumber = "123456789012"

func (s *Server) defaultServiceAccount() string {
	return projectNumber + "-compute@developer.gserviceaccount.com"
}

// SetExhausted sets whether a zone is out of capacity. Creating or starting an instance in such a zone fails with an
// error that lists the region's other zones.
func (s *Server) SetExhausted(zone string, exhausted bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.exhausted[zone] = exhausted
}

// SetOut sets whether a zone's API is unavailable. Requests for such a zone fail, as do aggregated lists that
// must be complete. The zone's instances keep running.
func (s *Server) SetOut(zone string, out bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.out[zone] = out
}

// exhaustedLocked returns the capacity error for a zone, or nil if the zone has capacity.
func (s *Server) exhaustedLocked(zone, machineType string) *OperationError {
	if !s.mu.exhausted[zone] {
		return nil
	}
	var others []string
	for _, z := range s.config.Zones {
		if regionOf(z) == regionOf(zone) && !s.mu.exhausted[z] {
			others = append(others, z)
		}
	}
	return ZoneExhausted(s.config.Project, zone, machineType, others)
}
