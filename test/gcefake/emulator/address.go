// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package emulator

import (
	"net/netip"

	"cloud.google.com/go/compute/apiv1/computepb"
	"google.golang.org/protobuf/proto"
)

// insertAddress reserves an internal address in a subnetwork. The address is either free or in use by an instance,
// which keeps it.
func insertAddress(s *Server, r *request) (answer, error) {
	a := &computepb.Address{}
	if err := r.decode(a); err != nil {
		return nil, err
	}
	self := s.ref(r)
	switch {
	case a.GetAddressType() != "INTERNAL" || a.Purpose != nil && a.GetPurpose() != "GCE_ENDPOINT":
		return nil, invalid("resource.addressType", a.GetAddressType(), "Only internal addresses of instances are emulated.")
	case len(a.GetLabels()) > 0:
		return nil, invalid("resource.labels", "", "Labels can only be added by the setLabels method.")
	}
	if _, taken := s.mu.addresses.find(self); taken {
		return nil, exists(self.path())
	}
	if a.Subnetwork == nil {
		a.Subnetwork = new(self.scope + "/subnetworks/default")
	}
	at, err := s.refField("resource.subnetwork", a.GetSubnetwork(), "subnetworks")
	if err != nil {
		return nil, err
	}
	if at.scope != self.scope {
		return nil, invalid("resource.subnetwork", a.GetSubnetwork(), "The subnetwork must be in the address's region.")
	}
	sub, err := s.mu.subnetworks.get(at)
	if err != nil {
		return nil, err
	}
	ip := a.GetAddress()
	if other := s.reservedLocked(sub.GetSelfLink(), ip); other != nil {
		return nil, ipTaken(ip, other.GetSelfLink())
	}
	if ip == "" || len(s.usersLocked(sub.GetSelfLink(), ip)) == 0 {
		free, err := s.addressLocked("resource.address", sub, ip)
		if err != nil {
			return nil, err
		}
		ip = free.String()
	}
	a.Kind, a.Id, a.SelfLink, a.CreationTimestamp = new("compute#address"), new(s.nextIDLocked()), new(self.link()), new(timestamp(s.config.Clock.Now()))
	a.Address, a.Subnetwork, a.Purpose, a.Region = &ip, new(sub.GetSelfLink()), new("GCE_ENDPOINT"), new(s.regionLink(self.regionName()))
	a.NetworkTier = new("PREMIUM")
	s.mu.addresses.put(self.scope, a)
	return s.beginLocked(r, work{verb: "insert", target: self, id: a.GetId(), undo: func() { s.mu.addresses.remove(self.scope, a.GetName()) }}), nil
}

// reservedLocked returns the reservation of an address, or nil.
func (s *Server) reservedLocked(subnetwork, ip string) *computepb.Address {
	for _, a := range s.mu.addresses.in("") {
		if a.GetSubnetwork() == subnetwork && a.GetAddress() == ip {
			return a
		}
	}
	return nil
}

// usersLocked returns the links of the instances that use an address.
func (s *Server) usersLocked(subnetwork, ip string) []string {
	var users []string
	for _, i := range s.mu.instances.in("") {
		for _, nic := range i.GetNetworkInterfaces() {
			if nic.GetSubnetwork() == subnetwork && nic.GetNetworkIP() == ip {
				users = append(users, i.GetSelfLink())
			}
		}
	}
	return users
}

// isReservedLocked reports whether an address is reserved, which excludes it from automatic assignment.
func (s *Server) isReservedLocked(subnetwork string, a netip.Addr) bool {
	return s.reservedLocked(subnetwork, a.String()) != nil
}

// withUsersLocked returns a copy of a reservation with its users and status filled in.
func (s *Server) withUsersLocked(a *computepb.Address) *computepb.Address {
	out := &computepb.Address{}
	proto.Merge(out, a)
	out.Users, out.Status = s.usersLocked(a.GetSubnetwork(), a.GetAddress()), new("RESERVED")
	if len(out.GetUsers()) > 0 {
		out.Status = new("IN_USE")
	}
	return out
}

func deleteAddress(s *Server, r *request) (answer, error) {
	self := s.ref(r)
	a, err := s.mu.addresses.get(self)
	if err != nil {
		return nil, err
	}
	if err := s.readyLocked(self); err != nil {
		return nil, err
	}
	if users := s.withUsersLocked(a).GetUsers(); len(users) > 0 {
		return nil, inUse("address", self.path(), users[0])
	}
	return s.beginLocked(r, work{verb: "delete", target: self, id: a.GetId(), commit: func() { s.mu.addresses.remove(self.scope, a.GetName()) }}), nil
}

func getAddress(s *Server, r *request) (answer, error) {
	a, err := s.mu.addresses.get(s.ref(r))
	if err != nil {
		return nil, err
	}
	return s.withUsersLocked(a), nil
}

func listAddresses(s *Server, r *request) (answer, error) {
	var rows []*computepb.Address
	for _, a := range s.mu.addresses.in(r.scope()) {
		rows = append(rows, s.withUsersLocked(a))
	}
	return list(r, &computepb.AddressList{Kind: new("compute#addressList")}, rows)
}

func aggregatedAddresses(s *Server, r *request) (answer, error) {
	shown := newTable[*computepb.Address]("addresses")
	for key, a := range s.mu.addresses.rows {
		shown.rows[key] = s.withUsersLocked(a)
	}
	return aggregated(s, r, &computepb.AddressAggregatedList{Kind: new("compute#addressAggregatedList")}, shown)
}
