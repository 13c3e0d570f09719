// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package consuldata

import (
	"encoding/json"
	"fmt"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrules"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
)

// Fields holds the fields of an object from a Consul response or snapshot.
type Fields map[string]any

// Text returns a field that is a string, or "".
func (f Fields) Text(name string) string {
	s, _ := f[name].(string)
	return s
}

func (f Fields) fields(name string) Fields {
	m, _ := f[name].(map[string]any)
	return m
}

// OtherScope starts the reason why a key or object of another namespace, admin partition or peer is unsupported.
const OtherScope = "it belongs to "

// scope returns the namespace, admin partition or peer that the object belongs to, unless it is the default.
func (f Fields) scope() string {
	for _, name := range []string{"Namespace", "Partition", "Peer", "PeerName", "SamenessGroup"} {
		if v := f.Text(name); v != "" && v != "default" {
			return fmt.Sprintf("%s %.80q", name, v)
		}
	}
	return ""
}

// unsupported returns why Holdfast cannot represent the object, or "".
func (f Fields) unsupported(kind migrateproto.Kind) string {
	switch query := f.fields("Service"); {
	case f.scope() != "":
		return OtherScope + f.scope()
	case kind == migrateproto.KindPolicy && f.Text("Namespace") != "" && aclrules.ForEnterprise(f.Text("Rules")): // only Consul Enterprise sets Namespace
		return "it has namespace, partition or sentinel blocks, which Holdfast would ignore: move their rules to the top level"
	case kind == migrateproto.KindToken && (f.Text("Rules") != "" || f.Text("AccessorID") == ""):
		return "it is a legacy token: upgrade it with consul acl token update -upgrade-legacy"
	case kind == migrateproto.KindMethod && f.Text("Type") != api.AuthMethodJWT && f.Text("Type") != api.AuthMethodKubernetes:
		return fmt.Sprintf("its type is %.40q, and only jwt and kubernetes are supported", f.Text("Type"))
	case kind == migrateproto.KindService && f.Text("Kind") != "", kind == migrateproto.KindQuery && query["Connect"] == true:
		return "it is part of the service mesh"
	case kind == migrateproto.KindQuery && query.scope() != "":
		return "it queries " + query.scope()
	}
	return ""
}

// Object converts a Consul object. For a service, node names the node that it is registered on. Object modifies f.
func (f Fields) Object(kind migrateproto.Kind, node string) (o migrateproto.Object, err error) {
	delete(f, "Hash")
	delete(f, "ExpirationTTL")
	switch kind {
	case migrateproto.KindPolicy:
		o, err = convert(f, migrateproto.OfPolicy)
	case migrateproto.KindRole:
		o, err = convert(f, migrateproto.OfRole)
	case migrateproto.KindMethod:
		o, err = convert(f, migrateproto.OfMethod)
	case migrateproto.KindRule:
		o, err = convert(f, migrateproto.OfRule)
	case migrateproto.KindToken:
		o, err = convert(f, migrateproto.OfToken)
	case migrateproto.KindNode:
		o, err = convert(f, migrateproto.OfNode)
	case migrateproto.KindService:
		o, err = convert(f, func(s api.NodeService) migrateproto.Object { return migrateproto.OfService(node, s) })
	case migrateproto.KindCheck:
		o, err = convert(f, migrateproto.OfCheck)
	default:
		o, err = convert(f, migrateproto.OfQuery)
	}
	if err != nil {
		return o, fmt.Errorf("decoding a %s: %w", kind, err)
	}
	if why := f.unsupported(kind); why != "" {
		o.Unsupported = why
	}
	return o, nil
}

// Session converts a session. It merges the older field Checks into NodeChecks, because Consul enforces both.
func (f Fields) Session() (api.Session, error) {
	var s struct {
		api.Session
		Checks []string
	}
	if err := f.decode(&s); err != nil {
		return api.Session{}, fmt.Errorf("decoding a session: %w", err)
	}
	for _, id := range s.Checks {
		if !slices.Contains(s.NodeChecks, id) {
			s.NodeChecks = append(s.NodeChecks, id)
		}
	}
	return s.Session, nil
}

func convert[T any](f Fields, of func(T) migrateproto.Object) (migrateproto.Object, error) {
	var v T
	err := f.decode(&v)
	return of(v), err
}

func (f Fields) decode(v any) error {
	text, err := json.Marshal(f)
	if err != nil {
		return err
	}
	return json.Unmarshal(text, v)
}
