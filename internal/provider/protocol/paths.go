// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package protocol

import (
	"fmt"
	"strings"

	"github.com/hashicorp/terraform-plugin-go/tfprotov6"
	"github.com/hashicorp/terraform-plugin-go/tftypes"
)

// shortenPaths shortens the path of each diagnostic to one that Terraform can locate in the source. Terraform locates only a
// top-level attribute or one of its elements; for deeper paths it shows the resource's first line. The full path is
// appended to the detail unless the text already names the attribute.
func shortenPaths(all []*tfprotov6.Diagnostic) []*tfprotov6.Diagnostic {
	for _, d := range all {
		if d.Attribute == nil {
			continue
		}
		steps := d.Attribute.Steps()
		keep := min(len(steps), 1)
		if len(steps) > 1 {
			if _, nested := steps[1].(tftypes.AttributeName); !nested {
				keep = 2
			}
		}
		if keep == len(steps) {
			continue
		}
		if name, ok := steps[len(steps)-1].(tftypes.AttributeName); ok && !strings.Contains(d.Summary+d.Detail, string(name)) {
			d.Detail = strings.TrimSpace(d.Detail) + fmt.Sprintf("\n\nAttribute: %s.", formatPath(d.Attribute))
		}
		d.Attribute = tftypes.NewAttributePathWithSteps(steps[:keep])
	}
	return all
}
