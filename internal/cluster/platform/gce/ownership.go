// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
)

// ownershipLabel encodes a cluster's ownership as <revision>-<owner ID>[-protected][-unfinished]. The label is stored on the
// data and side disks, because they outlive the machines.

func ownershipLabel(h *platform.Ownership) string {
	if h == nil {
		return ""
	}
	s := fmt.Sprintf("%d-%s", h.Revision, h.OwnerID)
	if h.Protected {
		s += "-protected"
	}
	if h.Unfinished {
		s += "-unfinished"
	}
	return s
}

// parseOwnership decodes an ownership label. It returns nil if the label is empty or malformed.
func parseOwnership(label string) *platform.Ownership {
	parts := strings.Split(label, "-")
	revision, err := strconv.Atoi(parts[0])
	if err != nil || len(parts) < 2 {
		return nil
	}
	h := &platform.Ownership{Revision: revision, OwnerID: parts[1]}
	for _, p := range parts[2:] {
		h.Protected = h.Protected || p == "protected"
		h.Unfinished = h.Unfinished || p == "unfinished"
	}
	return h
}

// hold returns the newest ownership record on the disks. If only firewall rules and addresses remain, as after an
// interrupted apply or a total loss, the cluster counts as unfinished.
func (o observed) hold() *platform.Ownership {
	if len(o.disks)+len(o.instances) == 0 && len(o.firewalls)+len(o.reserved) > 0 {
		return &platform.Ownership{Unfinished: true}
	}
	var h *platform.Ownership
	for _, d := range o.disks {
		h = h.Newer(parseOwnership(d.labels[labelHold]))
	}
	return h
}

// withOwnership copies an existing cluster's ownership label to the wanted disks that specify none. The label also shows which
// version created an added node, and thus whether its disks can ever have been attached to a machine.
func (o observed) withOwnership(disks []disk) []disk {
	if len(o.disks) == 0 {
		return disks
	}
	label, out := ownershipLabel(o.hold()), slices.Clone(disks)
	for i, d := range out {
		if d.labels[labelHold] == "" {
			out[i].labels = with(d.labels, labelHold, label)
		}
	}
	return out
}

// Ownership implements platform.Platform.
func (p *Platform) Ownership(ctx context.Context, id string) (*platform.Ownership, error) {
	have, err := p.client.observe(ctx, p.cfg)
	if err != nil {
		return nil, advised("the project cannot be inspected", err)
	}
	if have = have.of(id); have.destroying() {
		return nil, nil //nolint:nilnil // a partly destroyed cluster has no owner
	}
	if len(have.disks) == 0 && len(have.firewalls) > 0 { // an interrupted apply left only rules, or the disks are in an unresponsive zone
		if err := have.checkComplete("the cluster's owner cannot be determined"); err != nil {
			return nil, err
		}
	}
	return have.hold(), nil
}

// SetOwnership implements platform.Platform.
func (p *Platform) SetOwnership(ctx context.Context, id string, h platform.Ownership) error {
	_, err := p.converge(ctx, id, func(have observed) (plan, error) {
		return labelled(have.of(id), labelHold, ownershipLabel(&h)), nil
	})
	return err
}
