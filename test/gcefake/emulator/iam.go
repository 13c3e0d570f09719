// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package emulator

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"cloud.google.com/go/compute/apiv1/computepb"
)

// Deny sets the permissions that callers lack in a project, such as compute.firewalls.create. A method checks only the
// permission named after it, but testIamPermissions reflects all denied permissions.
func (s *Server) Deny(project string, permissions ...string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.denied == nil {
		s.mu.denied = map[string][]string{}
	}
	s.mu.denied[project] = permissions
}

// actAs is the permission to give an instance a service account.
const actAs = "iam.serviceAccounts.actAs"

// permissionVerbs are the permissions whose names differ from their methods'.
var permissionVerbs = map[string]string{"insert": "create", "patch": "update", "aggregatedList": "list", "wait": "get"}

func (s *Server) authorizeLocked(r *request) error {
	verb := r.method.Verb()
	permission := "compute." + r.method.Resource() + "." + cmp.Or(permissionVerbs[verb], verb)
	if slices.Contains(s.mu.denied[r.params["project"]], permission) {
		return forbidden(permission, r.path)
	}
	return nil
}

func (s *Server) grantedLocked(project string, asked []string) []string {
	return slices.DeleteFunc(asked, func(p string) bool { return slices.Contains(s.mu.denied[project], p) })
}

func testSubnetworkPermissions(s *Server, r *request) (answer, error) {
	asked := &computepb.TestPermissionsRequest{}
	if err := r.decode(asked); err != nil {
		return nil, err
	}
	if _, err := s.mu.subnetworks.get(s.ref(r)); err != nil {
		return nil, err
	}
	return &computepb.TestPermissionsResponse{Permissions: s.grantedLocked(r.params["project"], asked.GetPermissions())}, nil
}

func testImagePermissions(s *Server, r *request) (answer, error) {
	asked, project := &computepb.TestPermissionsRequest{}, r.params["project"]
	if err := r.decode(asked); err != nil {
		return nil, err
	}
	if slices.Contains(s.mu.denied[project], listImagesPermission) {
		return nil, forbidden(listImagesPermission, r.path)
	}
	if _, err := s.imageLocked(ref{project, "global", "images", r.params["resource"]}); err != nil {
		return nil, err
	}
	return &computepb.TestPermissionsResponse{Permissions: s.grantedLocked(project, asked.GetPermissions())}, nil
}

// listImagesPermission is also needed to test the permissions on an image.
const listImagesPermission = "compute.images.list"

var projectPermissionsPath = regexp.MustCompile(`^/v1/projects/([^/]+)(?:/serviceAccounts/([^/]+))?:testIamPermissions$`)

// serveProjectPermissions serves testIamPermissions for projects (Cloud Resource Manager API) and service accounts (IAM
// API), and reports whether it handled the request. These calls are not logged, and faults do not apply to them.
func (s *Server) serveProjectPermissions(w http.ResponseWriter, r *http.Request, body []byte) bool {
	m := projectPermissionsPath.FindStringSubmatch(r.URL.Path)
	if m == nil || r.Method != http.MethodPost {
		return false
	}
	var message struct {
		Permissions []string `json:"permissions,omitempty"`
	}
	switch err := json.Unmarshal(body, &message); {
	case m[2] == "" && s.config.WithoutResourceManager, m[2] != "" && s.config.WithoutIAM:
		status, out := failure(AccessNotConfigured(m[1]))
		w.WriteHeader(status)
		_, _ = w.Write(out) // the client may have gone
	case err != nil:
		http.Error(w, err.Error(), http.StatusBadRequest)
	case m[2] != "" && m[2] != s.defaultServiceAccount() && !slices.Contains(s.config.ServiceAccounts, m[2]):
		status, out := failure(notFound(r.URL.Path))
		w.WriteHeader(status)
		_, _ = w.Write(out) // as above
	default:
		if m[2] != "" {
			m[1] = s.config.Project
		}
		s.mu.Lock()
		message.Permissions = s.grantedLocked(m[1], message.Permissions)
		s.mu.Unlock()
		_ = json.NewEncoder(w).Encode(message) // as above
	}
	return true
}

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
