// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"cloud.google.com/go/compute/apiv1/computepb"
	"google.golang.org/api/cloudresourcemanager/v1"
	"google.golang.org/api/googleapi"
	accounts "google.golang.org/api/iam/v1"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/iam"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// callsOf lists the API methods that each action, and the work that always follows it, cannot do without. Reserving an
// address is optional.
var callsOf = map[verb][]string{
	createDisk: {"disks.insert"}, growDisk: {"disks.resize"}, tuneDisk: {"disks.update"}, labelDisks: {"disks.setLabels"}, deleteDisk: {"disks.delete"},
	createInstance: {"instances.insert"}, deleteInstance: {"instances.delete"},
	startInstance: {"instances.start"}, stopInstance: {"instances.stop"}, resumeInstance: {"instances.resume"},
	setType: {"instances.setMachineType"}, setAccount: {"instances.setServiceAccount"}, setRestart: {"instances.setScheduling"},
	attachDisk: {"instances.attachDisk"}, detachDisk: {"instances.detachDisk"},
	keepDisk: {"instances.setDiskAutoDelete"}, tieDisk: {"instances.setDiskAutoDelete"},
	setLabels: {"instances.setLabels"}, setTags: {"instances.setTags"}, setMetadata: {"instances.setMetadata"},
	protect: {"instances.setDeletionProtection"}, unprotect: {"instances.setDeletionProtection"},
	joinGroup:      {"instanceGroups.addInstances"},
	createFirewall: {"firewalls.insert"}, changeFirewall: {"firewalls.patch"}, deleteFirewall: {"firewalls.delete"},
}

// actions returns all actions of a plan.
func (p plan) actions() (all []action) {
	for _, t := range slices.Concat(p.parallel, p.serial, p.late) {
		all = append(all, slices.Concat(t.stages...)...)
	}
	return all
}

// grants returns the permissions that actions need, by the path of the project, subnetwork, service account or image that must
// grant them. It includes an image only if a machine is deleted first.
func (c Config) grants(actions []action) map[string][]iam.Permission {
	all := map[string][]iam.Permission{}
	deletes := slices.ContainsFunc(actions, action.needsSuccessor)
	for _, a := range actions {
		calls := callsOf[a.do]
		switch {
		case len(calls) == 0:
		case a.firewall.name != "":
			calls = append(slices.Clone(calls), "globalOperations.wait")
		case a.do == createInstance && len(c.Access.KnownHosts) == 0:
			calls = append(slices.Clone(calls), "zoneOperations.wait", "instances.getGuestAttributes")
		default:
			calls = append(slices.Clone(calls), "zoneOperations.wait")
		}
		if (a.do == createInstance || a.do == setAccount) && a.instance.account != "" {
			all[accountsPath+a.instance.account] = []iam.Permission{iam.ActAs}
		}
		if image := path(a.instance.image, c.Project); deletes && a.do == createInstance && !isPublicImage(image) {
			all[image] = []iam.Permission{iam.UseImage}
		}
		for _, p := range iam.Of(calls...) {
			on := "projects/" + c.Project
			switch {
			case p.Scope() == iam.Image, p == iam.UseExternalIP && !a.instance.public, p == iam.SetServiceAccount && a.do == createInstance && a.instance.account == "":
				continue
			case p.Scope() == iam.NetworkProject:
				on = "projects/" + projectOf(a.firewall.network)
			case p.Scope() == iam.Subnetwork:
				on = c.subnetworkOf(a.instance)
			}
			if !slices.Contains(all[on], p) {
				all[on] = append(all[on], p)
			}
		}
	}
	return all
}

// isPublicImage reports whether the image is in a project such as debian-cloud or ubuntu-os-cloud, which everybody may use.
func isPublicImage(image string) bool { return strings.HasSuffix(projectOf(image), "-cloud") }

// errUntested is returned before a deletion if the permissions to create the replacement cannot be tested.
var errUntested = errors.New("the permissions cannot be tested")

// permitted returns ErrPermission if Google reports that the credentials lack a permission for one of the actions. If
// the test itself fails, the changes proceed and report any missing permission. That is too late for a machine that is
// deleted and recreated, so such a plan gets errUntested.
func (p *Platform) permitted(ctx context.Context, actions []action) error {
	if p.cfg.API.SkipPermissionCheck {
		return nil
	}
	var lacking []string
	var untested error
	next := "Grant these permissions; the Compute Engine guide lists roles that contain them."
	grants := p.cfg.grants(actions)
	for _, on := range slices.Sorted(maps.Keys(grants)) {
		missing, err := p.client.missing(ctx, on, grants[on])
		untested = cmp.Or(untested, err)
		if len(missing) == 0 {
			continue
		}
		lacking = append(lacking, strings.Join(missing, ", ")+" on "+on)
		if slices.ContainsFunc(missing, func(m string) bool { return iam.Permission(m).Scope() == iam.NetworkProject }) {
			next += " " + unmanagedAdvice
		}
	}
	switch {
	case len(lacking) > 0:
		return &problem.Cause{What: "the credentials cannot make these changes", Err: fmt.Errorf("%w: %s", ErrPermission, strings.Join(lacking, "; ")),
			Next: next + " If they are granted with conditions or on single resources, set gce.skip_permission_check in the provider."}
	case untested != nil && slices.ContainsFunc(actions, action.needsSuccessor):
		return &problem.Cause{What: "no machine is deleted before it is known that it can be created again", Err: fmt.Errorf("%w: %w", errUntested, untested),
			Next: "Run gcloud services enable cloudresourcemanager.googleapis.com iam.googleapis.com, and check that the credentials have " +
				"roles/iam.serviceAccountUser on gce.service_account, roles/compute.imageUser on the image's project, and compute.subnetworks.list " +
				"on the subnetwork's project. To proceed without the test, set gce.skip_permission_check in the provider."}
	}
	return nil
}

// missing returns the permissions that the credentials lack on a project, subnetwork, service account or image.
func (c *client) missing(ctx context.Context, on string, needed []iam.Permission) ([]string, error) {
	var asked []string
	for _, p := range slices.Sorted(slices.Values(needed)) {
		asked = append(asked, string(p))
	}
	if strings.Contains(on, imagesPath+"family/") {
		image, err := c.getImage(ctx, on)
		if err != nil {
			return nil, err
		}
		on = "projects/" + projectOf(on) + imagesPath + image.GetName()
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
	project := "" // accounts and images inherit the grants of their project
	switch {
	case errors.Is(err, ErrDisabled) && strings.HasPrefix(on, accountsPath):
		project = c.project
	case errors.Is(err, ErrPermission) && strings.Contains(on, imagesPath):
		project = projectOf(on)
	}
	if project != "" {
		if missing, failed := c.missing(ctx, "projects/"+project, needed); failed == nil && len(missing) == 0 {
			return nil, nil
		}
	}
	return nil, err
}

// accountsPath precedes the email address in the resource name of a service account of any project.
const accountsPath = "projects/-/serviceAccounts/"

// imagesPath separates the project from the name in the path of an image.
const imagesPath = "/global/images/"

func (c *client) granted(ctx context.Context, on, asked []string) ([]string, error) {
	switch len(on) {
	case 2: // projects/P
		got, err := c.manager.Projects.TestIamPermissions(on[1], &cloudresourcemanager.TestIamPermissionsRequest{Permissions: asked}).Context(ctx).Do()
		if err != nil {
			return nil, err
		}
		return got.Permissions, nil
	case 4: // projects/-/serviceAccounts/EMAIL
		got, err := c.accounts.Projects.ServiceAccounts.TestIamPermissions(strings.Join(on, "/"), &accounts.TestIamPermissionsRequest{Permissions: asked}).Context(ctx).Do()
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

// everyRemoval lists the actions of all stages of a removal.
func everyRemoval(have observed, why ground) []action {
	return slices.Concat(removal(observed{instances: have.instances}, why).actions(), removal(observed{firewalls: have.firewalls}, why).actions(),
		removal(observed{disks: have.disks}, why).actions())
}
