// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package emulator

import (
	"fmt"
	"slices"

	"cloud.google.com/go/compute/apiv1/computepb"
	"google.golang.org/protobuf/proto"
)

// Unmanaged instance groups. Members are stored by ID, so a deleted instance leaves its group, and a new instance with the
// same name is not a member.

func insertGroup(s *Server, r *request) (answer, error) {
	g := &computepb.InstanceGroup{}
	if err := r.decode(g); err != nil {
		return nil, err
	}
	self := s.ref(r)
	if _, taken := s.mu.groups.find(self); taken {
		return nil, exists(self.path())
	}
	if g.Network != nil {
		network, err := s.networkLocked("resource.network", g.GetNetwork())
		if err != nil {
			return nil, err
		}
		g.Network = new(network.GetSelfLink())
	}
	g.Kind, g.Id, g.SelfLink = new("compute#instanceGroup"), new(s.nextIDLocked()), new(self.link())
	g.CreationTimestamp, g.Zone = new(timestamp(s.config.Clock.Now())), new(apiRoot+"projects/"+self.project+"/"+self.scope)
	s.mu.groups.put(self.scope, g)
	return s.beginLocked(r, work{verb: "compute.instanceGroups.insert", target: self, id: g.GetId(), undo: func() { s.mu.groups.remove(self.scope, g.GetName()) }}), nil
}

func (s *Server) membersLocked(scope string, g *computepb.InstanceGroup) []*computepb.Instance {
	return slices.DeleteFunc(s.mu.instances.in(scope), func(i *computepb.Instance) bool { return !slices.Contains(s.mu.members[g.GetId()], i.GetId()) })
}

func getGroup(s *Server, r *request) (answer, error) {
	g, err := s.mu.groups.get(s.ref(r))
	if err != nil {
		return nil, err
	}
	shown := proto.CloneOf(g)
	shown.Size = new(int32(len(s.membersLocked(r.scope(), g))))
	return shown, nil
}

func deleteGroup(s *Server, r *request) (answer, error) {
	self := s.ref(r)
	g, err := s.mu.groups.get(self)
	if err != nil {
		return nil, err
	}
	if err := s.readyLocked(self); err != nil {
		return nil, err
	}
	return s.beginLocked(r, work{verb: "compute.instanceGroups.delete", target: self, id: g.GetId(), commit: func() { s.mu.groups.remove(self.scope, g.GetName()) }}), nil
}

func addGroupInstances(s *Server, r *request) (answer, error) {
	body := &computepb.InstanceGroupsAddInstancesRequest{}
	if err := r.decode(body); err != nil {
		return nil, err
	}
	self := s.ref(r)
	g, err := s.mu.groups.get(self)
	if err != nil {
		return nil, err
	}
	if err := s.readyLocked(self); err != nil {
		return nil, err
	}
	var ids []uint64
	for n, member := range body.GetInstances() {
		field := fmt.Sprintf("resource.instances[%d].instance", n)
		at, err := s.refField(field, member.GetInstance(), "instances")
		if err != nil {
			return nil, err
		}
		i, err := s.mu.instances.get(at)
		switch {
		case err != nil:
			return nil, err
		case at.scope != self.scope, g.Network != nil && g.GetNetwork() != i.GetNetworkInterfaces()[0].GetNetwork():
			return nil, invalid(field, member.GetInstance(), "The instance must be in the zone and network of the instance group.")
		case slices.Contains(s.mu.members[g.GetId()], i.GetId()):
			return nil, badRequest("memberAlreadyExists", "The resource '%s' is already a member of '%s'.", at.path(), self.path())
		}
		ids = append(ids, i.GetId())
	}
	return s.beginLocked(r, work{verb: "compute.instanceGroups.addInstances", target: self, id: g.GetId(),
		commit: func() { s.mu.members[g.GetId()] = append(s.mu.members[g.GetId()], ids...) }}), nil
}

// listGroupInstances returns all members in one page.
func listGroupInstances(s *Server, r *request) (answer, error) {
	body := &computepb.InstanceGroupsListInstancesRequest{}
	if err := r.decode(body); err != nil {
		return nil, err
	}
	g, err := s.mu.groups.get(s.ref(r))
	if err != nil {
		return nil, err
	}
	out := &computepb.InstanceGroupsListInstances{Kind: new("compute#instanceGroupsListInstances")}
	for _, i := range s.membersLocked(r.scope(), g) {
		if body.GetInstanceState() != "RUNNING" || i.GetStatus() == "RUNNING" {
			out.Items = append(out.Items, &computepb.InstanceWithNamedPorts{Instance: new(i.GetSelfLink()), Status: new(i.GetStatus())})
		}
	}
	return out, nil
}
