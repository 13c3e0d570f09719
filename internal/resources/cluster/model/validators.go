// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import (
	"context"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/hashicorp/terraform-plugin-framework/schema/validator"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/validate"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

var (
	nameRE  = regexp.MustCompile(`^[a-zA-Z0-9]([a-zA-Z0-9-]{0,61}[a-zA-Z0-9])?$`)
	lowerRE = regexp.MustCompile(`^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$`)
)

// clusterName and nodeName validate DNS labels. Node names must be lowercase, so that no two differ only by case.
func clusterName() validate.Text { return name("cluster", nameRE, "letters, digits and dashes") }
func nodeName() validate.Text    { return name("node", lowerRE, "lower-case letters, digits and dashes") }

func name(what string, re *regexp.Regexp, letters string) validate.Text {
	rule := fmt.Sprintf("Use up to 63 %s, starting and ending with a letter or digit.", letters)
	return validate.Text{Rule: rule, Check: func(value string) *problem.Error {
		if re.MatchString(value) {
			return nil
		}
		return &problem.Error{What: "Invalid name of a " + what, Why: "this is not a DNS label", Next: rule}
	}}
}

func absolutePath() validate.Text {
	const rule = "Use an absolute path; abspath(\".holdfast\") converts a relative one."
	return validate.Text{Rule: rule, Check: func(value string) *problem.Error {
		why := ""
		switch {
		case !filepath.IsAbs(value):
			why = "the path is not absolute, and Terraform may run in another directory next time"
		case filepath.Clean(value) != value:
			why = "the path is not in its shortest form, " + filepath.Clean(value)
		case value == "/":
			why = "this is the root directory"
		default:
			return nil
		}
		return &problem.Error{What: "Invalid directory", Why: why, Next: rule}
	}}
}

func oneOf(choices ...string) validate.Text {
	rule := "Use one of " + strings.Join(choices, ", ") + "."
	return validate.Text{Rule: rule, Check: func(value string) *problem.Error {
		if slices.Contains(choices, value) {
			return nil
		}
		return &problem.Error{What: "Unknown value", Why: "this value is not supported", Next: rule}
	}}
}

func address() validate.Text {
	return validate.Is("address", "Specify a host name or an IP address without a port, such as 10.0.0.1.", spec.CheckAddress)
}

func tlsHost() validate.Text {
	return validate.Is("host", "Specify the name or address that clients use for the node, such as db1.example.com or 10.0.0.1.", agentapi.CheckHost)
}

func httpHost() validate.Text {
	return validate.Is("host", "Write the name that clients use, without scheme and port: kv.example.com.", agentapi.CheckHTTPHost)
}

func clusterAddress() validate.Text {
	return validate.Is("address", "Specify the IP address at which the other machines reach it, such as 10.0.0.1.", spec.CheckClusterAddress)
}

func hostKey() validate.Text {
	return validate.Is("host key", "ssh-keyscan -t ed25519 ADDRESS prints a known_hosts line; compare it with the key on the machine's console.", func(line string) error {
		_, err := spec.HostKey(line)
		return err
	})
}

func word() validate.Text {
	const rule = "Use words without spaces and without , : =."
	return validate.Text{Rule: rule, Check: func(value string) *problem.Error {
		if value != "" && !strings.ContainsAny(value, ",:= \t\n") {
			return nil
		}
		return &problem.Error{What: "Invalid store attribute", Why: "this is not one word", Next: rule}
	}}
}

// sideDiskSize validates the minimum size of the side disk. Its error includes the field, the value and the minimum.
type sideDiskSize struct{}

func (sideDiskSize) Description(context.Context) string {
	return fmt.Sprintf("at least %d GiB", spec.MinSideDiskGB)
}
func (v sideDiskSize) MarkdownDescription(ctx context.Context) string { return v.Description(ctx) }

func (sideDiskSize) ValidateInt64(_ context.Context, req validator.Int64Request, resp *validator.Int64Response) {
	if req.ConfigValue.IsNull() || req.ConfigValue.IsUnknown() || req.ConfigValue.ValueInt64() >= spec.MinSideDiskGB {
		return
	}
	resp.Diagnostics.AddAttributeError(req.Path, "The side disk is too small",
		fmt.Sprintf("%s = %d: a side disk needs at least %d GiB, to hold the log for as long as the data disk may hang.\n\nSet it to %d or more, or omit it.",
			req.Path, req.ConfigValue.ValueInt64(), spec.MinSideDiskGB, spec.MinSideDiskGB))
}
