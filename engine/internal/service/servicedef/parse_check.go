// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package servicedef

import (
	"cmp"
	"encoding/json"
	"reflect"
	"strings"
	"sync"
)

// A checkRequest is a check as it is written. It may have the fields of several kinds.
type checkRequest struct {
	Check
	Scope
	ID         string
	ScriptArgs []string

	DockerContainerID, Shell string `for:"docker"`
	OSService                string `for:"os_service"`
	ProxyHTTP, ProxyGRPC     string `for:"mesh"`
	Script                   string // Consul has removed it
}

// requestFields are the fields of a checkRequest, including those of its Check.
var requestFields = sync.OnceValue(func() []reflect.StructField { return reflect.VisibleFields(reflect.TypeFor[checkRequest]()) })

// A ParsedCheck is a check that is not part of the definition of a service.
type ParsedCheck struct {
	Check
	Warnings Warnings
}

// ParseCheck parses the body of a check's registration. It does not validate the check.
func ParseCheck(b []byte) (ParsedCheck, error) { return parseCheck(b, inRequest) }

func parseCheck(b []byte, from origin) (ParsedCheck, error) {
	var r checkRequest
	if err := decode(b, &r, echoedOfCheck[from]...); err != nil {
		return ParsedCheck{}, err
	}
	c, warnings, err := r.check(from)
	c.CheckID = cmp.Or(c.CheckID, c.Name)
	parsed := ParsedCheck{Check: c}
	parsed.Warnings.addOf("check", c.CheckID, warnings)
	return parsed, err
}

// KindOf returns the kind of the Definition of an external check in the catalog.
func KindOf(definition json.RawMessage) Kind {
	var d struct {
		HTTP, TCP, UDP, GRPC, H2PING, AliasNode, AliasService, DockerContainerID, OSService string

		ScriptArgs []string
		TTL        json.RawMessage
	}
	_ = json.Unmarshal(definition, &d) // the catalog stores any definition, and the fields that do parse decide
	r := checkRequest{
		Check:      Check{HTTP: d.HTTP, TCP: d.TCP, UDP: d.UDP, GRPC: d.GRPC, H2PING: d.H2PING, AliasNode: d.AliasNode, AliasService: d.AliasService},
		ScriptArgs: d.ScriptArgs, DockerContainerID: d.DockerContainerID, OSService: d.OSService,
	}
	if r.kind() == Static && len(d.TTL) > 0 {
		_ = r.TTL.UnmarshalJSON(d.TTL) // likewise
	}
	return r.kind()
}

// kind is Check.Kind, including the kinds that only Consul runs.
func (r *checkRequest) kind() Kind {
	c := r.Check
	c.Args = r.args()
	switch kind := c.Kind(); {
	case kind == Script && r.DockerContainerID != "":
		return docker
	case r.OSService != "" && (kind == Script || kind == H2Ping || kind == Alias || kind == Static):
		return osService
	default:
		return kind
	}
}

func (r *checkRequest) args() []string {
	if len(r.ScriptArgs) > 0 {
		return r.ScriptArgs
	}
	return r.Args
}

// check returns the check that Consul would run. It has no field of another kind, so no other part of the program, and no
// other release, can take it for one.
func (r checkRequest) check(from origin) (c Check, warnings Warnings, err error) {
	kind := r.kind()
	switch {
	case r.Script != "":
		return c, nil, invalidCheck("Script is not supported: use Args")
	case kind == docker:
		return c, nil, invalidCheck("Docker checks are not supported: use a script check that runs docker exec")
	case kind == osService:
		return c, nil, invalidCheck("OSService checks are not supported: use a script check")
	case kind != Alias && r.AliasNode+r.AliasService != "":
		return c, nil, invalidCheck("it is both an alias and a " + string(kind) + " check: register one of each")
	case kind == TTL && (r.HTTP+r.TCP+r.UDP+r.GRPC+r.H2PING+r.OSService != "" || len(r.args()) > 0):
		return c, nil, invalidCheck("a TTL check cannot have a target or a command: register one check of each kind")
	}
	if len(r.Args) > 0 && len(r.ScriptArgs) > 0 {
		warnings.add("of Args and ScriptArgs, only the first applies in a file, and only the second in a request")
	}
	if from == inRequest || len(r.Args) == 0 {
		r.Args = r.args()
	}
	r.CheckID = cmp.Or(r.CheckID, r.ID)
	unused := r.dropFieldsNotFor(kind)
	if len(unused) > 0 && kind == Static { // it would keep its status forever, although it was meant to run
		return c, nil, invalidCheck(needsKind)
	}
	if len(unused) > 0 {
		warnings.add("ignoring %s in a check of the type %q", strings.Join(unused, ", "), kind)
	}
	if min(r.Timeout, r.DeregisterCriticalServiceAfter) < 0 {
		warnings.add("ignoring a negative Timeout or DeregisterCriticalServiceAfter")
		r.Timeout = max(r.Timeout, 0)
		r.DeregisterCriticalServiceAfter = max(r.DeregisterCriticalServiceAfter, 0)
	}
	if kind == Alias && r.Interval != 0 || kind == TTL && r.Interval < 0 {
		warnings.add("ignoring Interval in a check of the type %q", kind)
		r.Interval = 0
	}
	if from == inFile && kind != Static && r.Status != "" && !ValidStatus(r.Status) {
		warnings.add("ignoring a status other than passing, warning and critical, so the check starts as critical")
		r.Status = ""
	}
	return r.Check, warnings, r.validate()
}

// dropFieldsNotFor clears the fields of other kinds, and returns the names of those that had a value.
func (r *checkRequest) dropFieldsNotFor(kind Kind) (names []string) {
	for _, f := range requestFields() {
		if only := Kind(f.Tag.Get("for")); only == "" || only == kind {
			continue
		}
		field := reflect.ValueOf(r).Elem().FieldByIndex(f.Index)
		if hasValue(field) {
			names = append(names, f.Name)
		}
		field.SetZero()
	}
	return names
}

// isEmpty reports whether no field has a value.
func (r *checkRequest) isEmpty() bool {
	for _, f := range requestFields() {
		inScope := f.Name == "Namespace" || f.Name == "Partition"
		if !f.Anonymous && !inScope && hasValue(reflect.ValueOf(r).Elem().FieldByIndex(f.Index)) {
			return false
		}
	}
	return true
}

// hasValue is false for what typed clients send for an unset field, such as false or an empty list.
func hasValue(v reflect.Value) bool {
	if v.Kind() == reflect.Slice || v.Kind() == reflect.Map {
		return v.Len() > 0
	}
	return !v.IsZero() && !reflect.Indirect(v).IsZero()
}
