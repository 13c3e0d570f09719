// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package emulator

import (
	"fmt"
	"net/url"
	"strings"
)

// apiRoot is the prefix of every resource link.
const apiRoot = "https://www.googleapis.com/compute/v1/"

// ref names a resource: projects/p/zones/z/disks/d.
type ref struct {
	project    string
	scope      string // zones/z, regions/r, global; "" for the project and for scopes themselves
	collection string // disks; zones for the zone z itself
	name       string // may contain a slash: images/family/debian-12
}

// path returns the resource's path relative to apiRoot, as used in errors and logs.
func (r ref) path() string {
	p := "projects/" + r.project
	if r.scope != "" {
		p += "/" + r.scope
	}
	return p + "/" + r.collection + "/" + r.name
}

func (r ref) link() string { return apiRoot + r.path() }

// zone returns the zone's name, or "" if the resource is not zonal.
func (r ref) zone() string {
	z, ok := strings.CutPrefix(r.scope, "zones/")
	if !ok {
		return ""
	}
	return z
}

// regionName returns the region of a regional or zonal resource.
func (r ref) regionName() string {
	if name, ok := strings.CutPrefix(r.scope, "regions/"); ok {
		return name
	}
	return regionOf(r.zone())
}

// parseRef parses a full or partial resource URL, as Compute Engine accepts in a field. A partial URL starts with
// projects/, zones/, regions/ or global/. A bare name is rejected.
func parseRef(project, text string) (ref, error) {
	path := text
	if strings.Contains(text, "://") {
		u, err := url.Parse(text)
		if err != nil {
			return ref{}, err
		}
		_, after, ok := strings.Cut(u.Path, "/compute/v1/")
		if !ok {
			return ref{}, fmt.Errorf("%q is not a URL of version 1 of the API", text)
		}
		path = after
	}
	parts := strings.Split(path, "/")
	r := ref{project: project}
	if parts[0] == "projects" && len(parts) > 2 {
		r.project, parts = parts[1], parts[2:]
	}
	switch {
	case parts[0] == "global" && len(parts) >= 3:
		r.scope, parts = "global", parts[1:]
	case (parts[0] == "zones" || parts[0] == "regions") && len(parts) >= 4:
		r.scope, parts = parts[0]+"/"+parts[1], parts[2:]
	case (parts[0] == "zones" || parts[0] == "regions") && len(parts) == 2:
	default:
		return ref{}, fmt.Errorf("%q is not the URL of a resource", text)
	}
	r.collection, r.name = parts[0], strings.Join(parts[1:], "/")
	if r.name == "" || strings.HasSuffix(r.name, "/") || r.project == "" {
		return ref{}, fmt.Errorf("%q is not the URL of a resource", text)
	}
	return r, nil
}

// refField parses the URL in a field, which must refer to a resource in collection.
func (s *Server) refField(field, value, collection string) (ref, error) {
	r, err := parseRef(s.config.Project, value)
	if err != nil || r.collection != collection {
		return ref{}, invalid(field, value, "The URL is malformed.")
	}
	return r, nil
}
