// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package consuldata

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/hashicorp/go-msgpack/v2/codec"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
)

// The types of records.
const (
	recordRegister    = 0
	recordKey         = 2
	recordSession     = 3
	recordLegacyACL   = 4
	recordTombstone   = 5
	recordQuery       = 7
	recordIntention   = 12
	recordToken       = 17
	recordPolicy      = 19
	recordConfigEntry = 22
	recordRole        = 23
	recordRule        = 25
	recordMethod      = 27
)

var recordKinds = map[byte]migrateproto.Kind{
	recordQuery: migrateproto.KindQuery, recordToken: migrateproto.KindToken, recordPolicy: migrateproto.KindPolicy,
	recordRole: migrateproto.KindRole, recordRule: migrateproto.KindRule, recordMethod: migrateproto.KindMethod,
}

// SerfHealth is the check that every node with an agent has.
const SerfHealth = "serfHealth"

// Snapshot is everything in a snapshot but its keys.
type Snapshot struct {
	migrateproto.Tables
	// Index is the raft index at which the snapshot was taken.
	Index uint64
	// Mesh counts intentions and configuration entries.
	Mesh int
	// Datacenter is the datacenter of the snapshot's nodes, or "" if they do not record it.
	Datacenter string
	// Tombstones has the index at which a key was deleted, for about 15 minutes. A recursive deletion has only its prefix.
	Tombstones map[string]uint64
}

// read reads one record that is not a key.
func (s *Snapshot) read(p msgpackReader, record byte) error {
	kind, isObject := recordKinds[record]
	switch {
	case record == recordIntention, record == recordConfigEntry:
		s.Mesh++
		return p.skip()
	case record == recordLegacyACL:
		s.Objects = append(s.Objects, migrateproto.Object{
			Ref: migrateproto.Ref{Kind: migrateproto.KindToken, ID: fmt.Sprintf("legacy-%d", len(s.Objects))}, Token: &api.ACLToken{}, Unsupported: "it is a token of Consul before 1.4",
		})
		return p.skip()
	case record == recordTombstone:
		k, _, err := p.key()
		if k.Unsupported == "" {
			s.Tombstones[string(k.Name)] = k.ModifyIndex
		}
		return err
	case !isObject && record != recordRegister && record != recordSession:
		return p.skip()
	}
	f, err := p.fields()
	switch {
	case err != nil:
		return err
	case record == recordRegister:
		err = s.register(f)
	case record == recordSession:
		err = s.addSession(f)
	default:
		err = cmp.Or(f.convertTimes("CreateTime", "ExpirationTime"), f.convertDurations("MaxTokenTTL"))
		if err == nil {
			err = s.add(f, kind, "")
		}
	}
	if err != nil {
		return fmt.Errorf("%w: %w", errMalformed, err)
	}
	return nil
}

func (s *Snapshot) add(f Fields, kind migrateproto.Kind, node string) error {
	o, err := f.Object(kind, node)
	s.Objects = append(s.Objects, o)
	return err
}

func (s *Snapshot) addSession(f Fields) error {
	session, err := f.Session()
	if f.scope() == "" {
		s.Sessions = append(s.Sessions, session)
	}
	return err
}

// register reads a node, or one of its services or checks.
func (s *Snapshot) register(f Fields) error {
	switch service, check := f.fields("Service"), f.fields("Check"); {
	case f.Text("PeerName") != "":
		s.Mesh++
		return nil
	case check != nil:
		definition := check.fields("Definition")
		if err := definition.convertDurations("Interval", "Timeout", "DeregisterCriticalServiceAfter", "TTL"); err != nil {
			return err
		}
		maps.DeleteFunc(definition, func(_ string, v any) bool { return v == nil || reflect.ValueOf(v).IsZero() })
		return s.add(check, migrateproto.KindCheck, "")
	case service != nil:
		return s.add(service, migrateproto.KindService, f.Text("Node"))
	}
	f["Meta"], s.Datacenter = f["NodeMeta"], cmp.Or(s.Datacenter, f.Text("Datacenter"))
	return s.add(f, migrateproto.KindNode, "")
}

// separateAgents moves the nodes that run an agent, with their services, from the objects to the agents.
func (s *Snapshot) separateAgents() {
	agents := map[string]*migrateproto.Agent{}
	for i := range s.Objects {
		if o := &s.Objects[i]; o.Check != nil && o.ID == SerfHealth {
			agents[o.Folded().Node] = &migrateproto.Agent{Node: o.Node}
		}
	}
	s.Objects = slices.DeleteFunc(s.Objects, func(o migrateproto.Object) bool {
		ref := o.Folded()
		if o.Host != nil {
			ref.Node = ref.ID
		}
		a := agents[ref.Node]
		if a != nil && o.Service != nil {
			a.Services = append(a.Services, o.Service.Service)
		}
		return a != nil
	})
	for _, name := range slices.Sorted(maps.Keys(agents)) {
		s.Agents = append(s.Agents, *agents[name])
	}
}

// maxRecord is more than Consul accepts in one write.
const maxRecord = 4 << 20

// recorder keeps what is read through it.
type recorder struct {
	byteReader
	kept []byte
}

func (r *recorder) Read(b []byte) (int, error) {
	if len(r.kept) > maxRecord {
		return 0, fmt.Errorf("a record has more than %d bytes", maxRecord)
	}
	n, err := r.byteReader.Read(b)
	r.kept = append(r.kept, b[:n]...)
	return n, err
}

func (r *recorder) ReadByte() (byte, error) {
	var b [1]byte
	n, err := r.Read(b[:])
	if n == 1 {
		return b[0], nil
	}
	return 0, cmp.Or(err, errMalformed)
}

// fields reads a record that is a map. Its lengths are validated before it is passed to the MessagePack library.
func (p msgpackReader) fields() (Fields, error) {
	r := &recorder{byteReader: p.byteReader}
	if err := (msgpackReader{r}).skip(); err != nil {
		return nil, err
	}
	h := &codec.MsgpackHandle{}
	h.RawToString, h.MapType = true, reflect.TypeFor[map[string]any]()
	f := map[string]any{}
	if err := codec.NewDecoderBytes(r.kept, h).Decode(&f); err != nil || f == nil {
		return nil, fmt.Errorf("%w: a record is not a map with text keys", errMalformed)
	}
	return f, nil
}

// convertTimes converts fields from the binary form of package time.
func (f Fields) convertTimes(names ...string) error {
	for _, name := range names {
		binary, ok := f[name].(string)
		if !ok {
			continue
		}
		var t time.Time
		if err := t.UnmarshalBinary([]byte(binary)); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		f[name] = t
	}
	return nil
}

// convertDurations converts fields from nanoseconds to the form of the HTTP API, and removes those that are zero.
func (f Fields) convertDurations(names ...string) error {
	for _, name := range names {
		var d struct{ Is time.Duration }
		if err := (Fields{"Is": f[name]}).decode(&d); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		if delete(f, name); d.Is != 0 {
			f[name] = d.Is.String()
		}
	}
	return nil
}
