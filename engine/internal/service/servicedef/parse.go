// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package servicedef parses and validates definitions of services and checks, in the shapes of Consul's HTTP API and
// configuration files.
//
// Field names match in any case, with or without underscores. An unknown field is an error. The package does no I/O.
package servicedef

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/go-viper/mapstructure/v2"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// ErrMesh is returned for a service that is part of a service mesh.
var ErrMesh = errors.New("the service mesh (Kind, Connect, Proxy) is not supported: register the service without these fields")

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

type checkRequest struct {
	Check
	Scope
	ID         string
	ScriptArgs []string

	// A definition that sets one of these fields is refused.
	Script, Shell, DockerContainerID, OSService string
}

func (r *checkRequest) check() (Check, error) {
	c := r.Check
	c.CheckID = cmp.Or(c.CheckID, r.ID)
	c.Args = append(c.Args, r.ScriptArgs...)
	switch {
	case len(r.Args) > 0 && len(r.ScriptArgs) > 0:
		return c, invalidCheck("set either Args or ScriptArgs")
	case r.Script != "":
		return c, invalidCheck("Script is not supported: use Args")
	case r.DockerContainerID != "" || r.Shell != "":
		return c, invalidCheck("Docker checks are not supported: use a script check that runs docker exec")
	case r.OSService != "":
		return c, invalidCheck("OSService checks are not supported: use a script check")
	}
	return c, r.validate()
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

// ParseCheck parses the body of a check's registration. It does not validate the check.
func ParseCheck(b []byte) (Check, error) {
	var r checkRequest
	if err := decode(b, &r); err != nil {
		return Check{}, err
	}
	c, err := r.check()
	c.CheckID = cmp.Or(c.CheckID, c.Name)
	return c, err
}

// ParseService parses the body of a service's registration, and completes it. It does not validate the service.
func ParseService(b []byte) (Service, error) { return parseService(b, 0) }

// parseService parses a service. The parameter warning is the warning weight to use if only the passing weight is set.
// Consul's default for it is 0 in requests, and 1 in files.
func parseService(b []byte, warning int) (Service, error) {
	var r serviceRequest
	if err := decode(b, &r); err != nil {
		return Service{}, err
	}
	if r.Kind != "" || r.Connect.Native || r.Connect.SidecarService != nil || !isEmpty(r.Proxy) {
		return Service{}, ErrMesh
	}
	s := Service{Token: r.Token, NodeService: api.NodeService{
		ID: r.ID, Service: r.Name, Tags: append([]string{}, r.Tags...), Port: r.Port, Ports: r.Ports, Address: r.Address, SocketPath: r.SocketPath,
		TaggedAddresses: r.TaggedAddresses, Meta: map[string]string{}, EnableTagOverride: r.EnableTagOverride,
	}}
	maps.Copy(s.Meta, r.Meta)
	if r.Locality != (api.ServiceLocality{}) {
		s.Locality = &r.Locality
	}
	if w := r.Weights; w.Passing != nil || w.Warning != nil {
		s.Weights = api.Weights{Passing: *cmp.Or(w.Passing, new(1)), Warning: *cmp.Or(w.Warning, &warning)}
	}
	s.Weights = cmp.Or(s.Weights, api.Weights{Passing: 1, Warning: 1})
	for _, one := range slices.Concat(r.Check, r.Checks) {
		c, err := one.check()
		if err != nil {
			return Service{}, err
		}
		if !reflect.ValueOf(c).IsZero() { // clients send an empty check for none
			s.Checks = append(s.Checks, c)
		}
	}
	s.Complete()
	return s, r.validate()
}

// EmptyJSON reports whether a value consists only of zero values, such as {"Expose": {}}.
func EmptyJSON(b json.RawMessage) bool {
	var v any
	return len(b) == 0 || json.Unmarshal(b, &v) == nil && isEmpty(v)
}

func isEmpty(v any) bool {
	switch v := v.(type) {
	case map[string]any:
		return isEmpty(slices.Collect(maps.Values(v)))
	case []any:
		return !slices.ContainsFunc(v, func(e any) bool { return !isEmpty(e) })
	}
	return v == nil || v == "" || v == false || v == 0.0 || v == json.Number("0")
}

// decode is json.Unmarshal for the field names and blocks of definitions.
func decode(b []byte, into any) error {
	if err := decodeStrictly(b, into); err != nil {
		return fmt.Errorf("Request decode failed: %w", err) //nolint:staticcheck // Consul's text
	}
	return nil
}

func decodeStrictly(b []byte, into any) error {
	var tree any
	in := json.NewDecoder(bytes.NewReader(b))
	in.UseNumber()
	if err := in.Decode(&tree); err != nil {
		return err
	}
	if in.More() {
		return errors.New("there is more than one JSON value")
	}
	var seen mapstructure.Metadata
	d, err := mapstructure.NewDecoder(&mapstructure.DecoderConfig{
		Result: into, Metadata: &seen, Squash: true, DecodeHook: mapstructure.DecodeHookFuncType(reshape),
		MatchName: func(key, field string) bool { return strings.EqualFold(strings.ReplaceAll(key, "_", ""), field) },
	})
	if err != nil {
		return err
	}
	if err := d.Decode(tree); err != nil {
		if first, ok := errors.AsType[*mapstructure.DecodeError](err); ok {
			return first
		}
		return err
	}
	if len(seen.Unused) > 0 {
		return fmt.Errorf("unknown field %.100q", slices.Min(seen.Unused))
	}
	return nil
}

// reshape parses durations, and converts between an object and the list of objects that HCL makes of blocks.
func reshape(_, to reflect.Type, value any) (any, error) {
	switch v := value.(type) {
	case string:
		if to == reflect.TypeFor[Duration]() {
			var d Duration
			err := d.UnmarshalText([]byte(v))
			return d, err
		}
	case map[string]any:
		if to.Kind() == reflect.Slice && to.Elem().Kind() == reflect.Struct {
			return []any{v}, nil
		}
	case []any:
		if to.Kind() == reflect.Struct || to.Kind() == reflect.Map {
			return merge(v)
		}
	}
	return value, nil
}

func merge(blocks []any) (map[string]any, error) {
	all := map[string]any{}
	for _, block := range blocks {
		fields, ok := block.(map[string]any)
		if !ok {
			return nil, errors.New("expected an object, got a list")
		}
		for name, v := range fields {
			if _, twice := all[name]; twice {
				return nil, fmt.Errorf("%.100q is set twice", name)
			}
			all[name] = v
		}
	}
	return all, nil
}
