// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package emulator

import (
	"fmt"
	"slices"
	"strings"

	"cloud.google.com/go/compute/apiv1/computepb"
)

// The emulated organization policy constraints.
const (
	RequireOSLogin = "compute.requireOsLogin"
	NoExternalIP   = "compute.vmExternalIpAccess" // denies external addresses to all instances
	TrustedImages  = "compute.trustedImageProjects"
)

var policies = []string{RequireOSLogin, NoExternalIP, TrustedImages}

// violatedPolicy returns the error for a violated constraint. Its reason is the same as for a stale fingerprint.
func violatedPolicy(constraint, format string, args ...any) error {
	return conditionNotMet("Constraint constraints/%s violated for project %s. %s", constraint, projectNumber, fmt.Sprintf(format, args...))
}

func (s *Server) enforces(constraint string) bool {
	return slices.Contains(s.config.Policies, constraint)
}

// checkMetadataPolicy rejects metadata that disables OS Login while RequireOSLogin is enforced.
func (s *Server) checkMetadataPolicy(m *computepb.Metadata) error {
	for _, item := range m.GetItems() {
		if s.enforces(RequireOSLogin) && item.GetKey() == "enable-oslogin" && !strings.EqualFold(item.GetValue(), "true") {
			return violatedPolicy(RequireOSLogin, "enable-oslogin cannot be set to %s.", item.GetValue())
		}
	}
	return nil
}

// checkPolicies rejects a new instance that violates a constraint. The project's own images are always trusted.
func (s *Server) checkPolicies(i *computepb.Instance, self ref) error {
	if err := s.checkMetadataPolicy(i.GetMetadata()); err != nil {
		return err
	}
	for _, nic := range i.GetNetworkInterfaces() {
		if s.enforces(NoExternalIP) && len(nic.GetAccessConfigs()) > 0 {
			return violatedPolicy(NoExternalIP, "Add instance %s to the constraint to use external IP with it.", self.path())
		}
	}
	for _, d := range i.GetDisks() {
		image, err := parseRef(s.config.Project, d.GetInitializeParams().GetSourceImage())
		if s.enforces(TrustedImages) && err == nil && image.project != s.config.Project {
			return violatedPolicy(TrustedImages, "Use of images from project %s is prohibited.", image.project)
		}
	}
	return nil
}
