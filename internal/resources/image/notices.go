// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package image

import (
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/terraform-plugin-framework/diag"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce"
	gcemodel "github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/diags"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/shell"
)

// warnOfKeptImage reports that a destroyed image still exists, if it is among the kept ones.
func warnOfKeptImage(image string, kept []gcemodel.Retention, ds *diag.Diagnostics) {
	const shown = 5
	k := slices.IndexFunc(kept, func(r gcemodel.Retention) bool { return r.Image == image })
	if k < 0 {
		return
	}
	users := kept[k].NeededBy
	why := image + " may be needed by " + strings.Join(users[:min(len(users), shown)], "; ")
	if len(users) > shown {
		why += fmt.Sprintf("; and %d more", len(users)-shown)
	}
	ds.Append(diags.Warning(problem.Error{What: "The former image is kept while it is in use", Why: why,
		Next: "Once nothing needs it, it is deleted by the next apply that replaces a machine of a cluster in its project, " +
			"or that changes an image of this name."}))
}

// warnOfRemainingImages reports a failure to remove former images. They stay labeled, so the resource is complete without that.
func warnOfRemainingImages(err error, ds *diag.Diagnostics) {
	if err != nil {
		ds.Append(diags.Warning(problem.From("Former images were not removed", err, "They have the label holdfast-state=retired, and the next apply that changes an image of this name tries again.")))
	}
}

// warnOfEarlierBuild reports that a new resource builds an image again that may belong to a lost state. The plan that
// Terraform repeats during an apply has no private state, so a replacement with create_before_destroy gets the warning there.
func warnOfEarlierBuild(builds []gcemodel.Image, ds *diag.Diagnostics) {
	k := slices.IndexFunc(builds, func(i gcemodel.Image) bool { return !i.Retired && !i.Unfinished })
	if k < 0 {
		return
	}
	ds.Append(diags.Warning(problem.Error{What: "An image with this content exists",
		Why: "the apply builds another image next to " + builds[k].Name,
		Next: "With -replace, that is intended. If the image belongs to a state that was lost, import it instead, which keeps the machines that boot it:\n\n  terraform import ADDRESS " +
			shell.Word(builds[k].Project+"/"+builds[k].Name)}))
}

// keptMachineNotice explains how to use the machine of a failed build.
func keptMachineNotice(kept *gce.KeptError) diag.Diagnostic {
	return diags.Warning(problem.Error{What: "The build machine was kept",
		Why:  kept.Machine + " keeps running, and is billed, until the next apply or destroy deletes it",
		Next: "To log in, run:\n\n  " + kept.Login})
}
