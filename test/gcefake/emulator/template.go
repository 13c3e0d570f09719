// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package emulator

import (
	"fmt"

	"cloud.google.com/go/compute/apiv1/computepb"
)

// Global and regional instance templates. They are only stored: no instance can be created from one, and only their images are
// checked. A template keeps the spelling of its image, and does not prevent the image's deletion.

func (s *Server) templateRef(r *request) ref {
	self := s.ref(r)
	self.collection = s.mu.templates.collection
	return self
}

func insertTemplate(s *Server, r *request) (answer, error) {
	t := &computepb.InstanceTemplate{}
	if err := r.decode(t); err != nil {
		return nil, err
	}
	self := s.templateRef(r)
	if _, taken := s.mu.templates.find(self); taken {
		return nil, exists(self.path())
	}
	for n, d := range t.GetProperties().GetDisks() {
		image := d.GetInitializeParams().GetSourceImage()
		if image == "" {
			continue
		}
		if _, err := s.sourceImageLocked(fmt.Sprintf("resource.properties.disks[%d].initializeParams.sourceImage", n), image); err != nil {
			return nil, err
		}
	}
	t.Kind, t.Id, t.SelfLink = new("compute#instanceTemplate"), new(s.nextIDLocked()), new(self.link())
	t.CreationTimestamp = new(timestamp(s.config.Clock.Now()))
	if self.scope != "global" {
		t.Region = new(s.regionLink(self.regionName()))
	}
	s.mu.templates.put(self.scope, t)
	return s.beginLocked(r, work{verb: "insert", target: self, id: t.GetId(), undo: func() { s.mu.templates.remove(self.scope, t.GetName()) }}), nil
}

func getTemplate(s *Server, r *request) (answer, error) {
	t, err := s.mu.templates.get(s.templateRef(r))
	if err != nil {
		return nil, err
	}
	return t, nil
}

func deleteTemplate(s *Server, r *request) (answer, error) {
	self := s.templateRef(r)
	t, err := s.mu.templates.get(self)
	if err != nil {
		return nil, err
	}
	if err := s.readyLocked(self); err != nil {
		return nil, err
	}
	return s.beginLocked(r, work{verb: "delete", target: self, id: t.GetId(), commit: func() { s.mu.templates.remove(self.scope, t.GetName()) }}), nil
}

func aggregatedTemplates(s *Server, r *request) (answer, error) {
	return aggregated(s, r, &computepb.InstanceTemplateAggregatedList{Kind: new("compute#instanceTemplateAggregatedList")}, s.mu.templates)
}
