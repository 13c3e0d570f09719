// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package compute

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"

	"cloud.google.com/go/compute/apiv1/computepb"
	"google.golang.org/api/cloudresourcemanager/v1"
	tags "google.golang.org/api/cloudresourcemanager/v3"
	"google.golang.org/api/googleapi"
	accounts "google.golang.org/api/iam/v1"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/iam"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
)

// MissingPermissions returns the permissions that the credentials lack on a project, subnetwork, service account, image or tag value.
func (c *Client) MissingPermissions(ctx context.Context, on string, needed []iam.Permission) ([]string, error) {
	var asked []string
	for _, p := range slices.Sorted(slices.Values(needed)) {
		asked = append(asked, string(p))
	}
	if strings.Contains(on, imagesPath+"family/") {
		image, err := c.GetImage(ctx, on)
		if err != nil {
			return nil, err
		}
		on = "projects/" + model.ProjectOf(on) + imagesPath + image.GetName()
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	var granted []string
	err := c.do(ctx, "testIamPermissions", on, func(ctx context.Context) (err error) {
		granted, err = c.granted(ctx, strings.Split(on, "/"), asked)
		return err
	})
	if err == nil {
		return slices.DeleteFunc(asked, func(p string) bool { return slices.Contains(granted, p) }), nil
	}
	// A response without a message is not IAM's, but that of an endpoint which does not serve IAM.
	if e, ok := errors.AsType[*Error](err); ok && errors.Is(e, model.ErrNotFound) && e.Text != "" && strings.HasPrefix(on, model.AccountsPath) {
		return nil, &Error{Class: model.ErrUnknownAccount, Call: e.Call, Name: model.LastSegment(on)}
	}
	project := "" // accounts and images inherit the grants of their project
	switch {
	case errors.Is(err, model.ErrDisabled) && strings.HasPrefix(on, model.AccountsPath):
		project = c.project
	case errors.Is(err, model.ErrPermission) && strings.Contains(on, imagesPath):
		project = model.ProjectOf(on)
	}
	if project != "" {
		if missing, failed := c.MissingPermissions(ctx, "projects/"+project, needed); failed == nil && len(missing) == 0 {
			return nil, nil
		}
	}
	return nil, err
}

// imagesPath separates the project from the name in the path of an image.
const imagesPath = "/global/images/"

// accountPath returns the resource name of a service account. It names the project if the address does, because with the
// wildcard IAM reports a missing account as a missing permission.
func accountPath(email string) string {
	_, domain, _ := strings.Cut(email, "@")
	if project, ok := strings.CutSuffix(domain, ".iam.gserviceaccount.com"); ok && !strings.Contains(project, ".") {
		return "projects/" + project + "/serviceAccounts/" + email
	}
	return model.AccountsPath + email
}

func (c *Client) granted(ctx context.Context, on, asked []string) ([]string, error) {
	if on[0] == "tagValues" {
		got, err := c.tags.TagValues.TestIamPermissions(strings.Join(on, "/"), &tags.TestIamPermissionsRequest{Permissions: asked}).Context(ctx).Do()
		if err != nil {
			return nil, err
		}
		return got.Permissions, nil
	}
	switch len(on) {
	case 2: // projects/P
		got, err := c.manager.Projects.TestIamPermissions(on[1], &cloudresourcemanager.TestIamPermissionsRequest{Permissions: asked}).Context(ctx).Do()
		if err != nil {
			return nil, err
		}
		return got.Permissions, nil
	case 4: // projects/-/serviceAccounts/EMAIL
		got, err := c.accounts.Projects.ServiceAccounts.TestIamPermissions(accountPath(on[3]), &accounts.TestIamPermissionsRequest{Permissions: asked}).Context(ctx).Do()
		if err != nil {
			return nil, err
		}
		return got.Permissions, nil
	case 5: // projects/P/global/images/I
		got, err := c.images.TestIamPermissions(ctx, &computepb.TestIamPermissionsImageRequest{Project: on[1], Resource: on[4],
			TestPermissionsRequestResource: &computepb.TestPermissionsRequest{Permissions: asked}}, noRetry)
		return got.GetPermissions(), err
	case 6: // projects/P/regions/R/subnetworks/S
		got, err := c.subnetworks.TestIamPermissions(ctx, &computepb.TestIamPermissionsSubnetworkRequest{Project: on[1], Region: on[3], Resource: on[5],
			TestPermissionsRequestResource: &computepb.TestPermissionsRequest{Permissions: asked}}, noRetry)
		return got.GetPermissions(), err
	}
	return nil, &googleapi.Error{Code: http.StatusBadRequest, Message: "not the path of a project, subnetwork, service account or image"}
}
