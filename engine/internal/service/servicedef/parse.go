// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package servicedef parses and validates definitions of services and checks, in the shapes of Consul's HTTP API and
// configuration files.
//
// Field names match in any case, with or without underscores. An unknown field is an error, as in Consul. A field that
// Consul accepts and that has no effect here results in a warning. The package does no I/O.
package servicedef

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// ErrMesh is returned for the registration of a service that is part of a service mesh.
var ErrMesh = errors.New("the service mesh (Kind, Connect, Proxy) is not supported: register the service without these fields")

// Warnings describe the parts of a definition that have no effect. They contain no values other than IDs and ports.
type Warnings []string

func (w *Warnings) add(format string, args ...any) { *w = append(*w, fmt.Sprintf(format, args...)) }

// addOf adds the warnings about one service or check.
func (w *Warnings) addOf(what, id string, more Warnings) {
	for _, text := range more {
		w.add("%s %.100q: %s", what, id, text)
	}
}

// An origin is where a definition comes from. Consul reads requests and files slightly differently.
type origin int

const (
	inRequest origin = iota
	inFile
)

// Scope has the fields with which Consul's clients select a namespace and a partition.
type Scope struct {
	Namespace, Partition string
}

func (s *Scope) validate() error {
	if cmp.Or(s.Namespace, "default") != "default" || cmp.Or(s.Partition, "default") != "default" {
		return errors.New(`a node's services and checks are in the namespace and partition "default": omit Namespace and Partition`)
	}
	return nil
}

type serviceRequest struct {
	Scope
	Kind, ID, Name, Address, SocketPath string
	Token                               string
	Tags                                []string
	Port                                int
	Ports                               []api.ServicePort
	TaggedAddresses                     map[string]api.ServiceAddress
	Meta                                map[string]string
	Weights                             struct{ Passing, Warning *int }
	Locality                            api.ServiceLocality
	EnableTagOverride                   bool
	Check, Checks                       []checkRequest // a file may repeat the block "check"
	Connect                             struct {
		Native         bool
		SidecarService map[string]any
	}
	Proxy map[string]any
}

// joinsMesh reports whether Consul would make the service a part of its mesh.
func (r *serviceRequest) joinsMesh() bool {
	return r.Kind == "connect-proxy" || strings.HasSuffix(r.Kind, "-gateway") || r.Connect.Native || r.Connect.SidecarService != nil
}

// ParseService parses the body of a service's registration, and completes it. It does not validate the service.
func ParseService(b []byte) (Service, error) { return parseService(b, inRequest) }

func parseService(b []byte, from origin) (Service, error) {
	var r serviceRequest
	if err := decode(b, &r, echoedOfService[from]...); err != nil {
		return Service{}, err
	}
	if r.joinsMesh() && from == inRequest { // the client would rely on a proxy that does not exist
		return Service{}, ErrMesh
	}
	s := Service{Token: r.Token, NodeService: api.NodeService{
		ID: cmp.Or(r.ID, r.Name), Service: r.Name, Tags: append([]string{}, r.Tags...), Port: r.Port, Ports: r.Ports, Address: r.Address,
		SocketPath: r.SocketPath, TaggedAddresses: r.TaggedAddresses, Meta: map[string]string{}, EnableTagOverride: r.EnableTagOverride,
		Weights: r.weights(from),
	}}
	maps.Copy(s.Meta, r.Meta)
	if r.Locality != (api.ServiceLocality{}) {
		s.Locality = &r.Locality
	}
	warnings := portWarnings(s.Port)
	if r.joinsMesh() || r.Kind != "" || !isEmpty(r.Proxy) {
		warnings.add("ignoring Kind, Connect and Proxy, because Holdfast has no service mesh")
	}
	more, err := r.addChecks(&s, from)
	if err != nil {
		return Service{}, err
	}
	s.Warnings.addOf("service", s.ID, append(warnings, more...))
	return s, r.validate()
}

func (r *serviceRequest) weights(from origin) api.Weights {
	warning := 0 // Consul's default if only the passing weight is set
	if from == inFile {
		warning = 1
	}
	var set api.Weights
	if w := r.Weights; w.Passing != nil || w.Warning != nil {
		set = api.Weights{Passing: *cmp.Or(w.Passing, new(1)), Warning: *cmp.Or(w.Warning, &warning)}
	}
	return cmp.Or(set, defaultWeights)
}

func lacksID(r checkRequest) bool { return r.ID == "" && r.CheckID == "" }

// addChecks adds the checks to the service, and completes it.
func (r *serviceRequest) addChecks(s *Service, from origin) (warnings Warnings, err error) {
	if from == inFile && len(r.Check) > 0 && len(r.Checks) > 0 && slices.ContainsFunc(slices.Concat(r.Check, r.Checks), lacksID) {
		warnings.add("the default IDs of its checks are numbered from check to checks, the reverse of Consul's order: set each id")
	}
	for _, one := range slices.Concat(r.Check, r.Checks) {
		if one.ServiceID != "" && one.ServiceID != s.ID {
			warnings.add("ignoring the ServiceID of a check, which belongs to this service")
		}
		one.ServiceID = ""
		if one.isEmpty() { // clients send an empty check for none
			continue
		}
		c, more, err := one.check(from)
		if err != nil {
			return nil, err
		}
		s.Checks = append(s.Checks, c)
		warnings = append(warnings, more...)
	}
	s.Complete()
	var kept []Check
	seen := map[string]bool{}
	for _, c := range slices.Backward(s.Checks) {
		if seen[c.CheckID] {
			warnings.add("two checks have the ID %.100q, so the later one applies", c.CheckID)
		} else {
			kept = append(kept, c)
		}
		seen[c.CheckID] = true
	}
	slices.Reverse(kept)
	s.Checks = kept
	return warnings, nil
}
