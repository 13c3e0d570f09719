// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package validate provides attribute validators that several resources share.
package validate

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/terraform-plugin-framework/schema/validator"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// Text adapts a check function to a string validator. Unknown and null values pass.
type Text struct {
	Rule  string
	Check func(value string) *problem.Error
}

// Description implements validator.Describer.
func (v Text) Description(context.Context) string { return v.Rule }

// MarkdownDescription implements validator.Describer.
func (v Text) MarkdownDescription(context.Context) string { return v.Rule }

// ValidateString implements validator.String.
func (v Text) ValidateString(_ context.Context, req validator.StringRequest, resp *validator.StringResponse) {
	if req.ConfigValue.IsNull() || req.ConfigValue.IsUnknown() {
		return
	}
	if p := v.Check(req.ConfigValue.ValueString()); p != nil {
		resp.Diagnostics.AddAttributeError(req.Path, p.What, fmt.Sprintf("%s = %q: %s", req.Path, req.ConfigValue.ValueString(), problem.Detail(*p)))
	}
}

// Is returns a validator for check, whose error text must complete the sentence "this is ...".
func Is(what, rule string, check func(string) error) Text {
	return Text{rule, func(value string) *problem.Error {
		if err := check(value); err != nil {
			return &problem.Error{What: "Invalid " + what, Why: "this is " + err.Error(), Next: rule}
		}
		return nil
	}}
}

// Duration accepts a positive duration in Go syntax.
func Duration() Text {
	const rule = "Write a number and a unit, such as 100ms, 60s or 5m."
	return Text{rule, func(value string) *problem.Error {
		d, err := time.ParseDuration(value)
		switch {
		case err != nil:
			return &problem.Error{What: "Invalid duration", Why: "this is not a duration", Next: rule}
		case d <= 0:
			return &problem.Error{What: "Invalid duration", Why: "it is not positive", Next: rule}
		}
		return nil
	}}
}

var (
	errMode  = errors.New("not a valid file mode")
	errEmpty = errors.New("empty")
	errZone  = errors.New("not a valid zone name")
	errCloud = errors.New("not a valid Compute Engine name: up to 63 lower-case letters, digits and hyphens, starting with a letter")
)

// FileMode accepts file permissions in octal.
func FileMode() Text {
	return Is("mode", "Write an octal number from 0001 to 0777.", func(value string) error {
		if n, err := strconv.ParseUint(value, 8, 32); err != nil || n == 0 || n > 0o777 {
			return errMode
		}
		return nil
	})
}

// NotEmpty accepts any string that is not empty or all white space.
func NotEmpty() Text {
	return Is("value", "Set a value, or omit the attribute.", func(value string) error {
		if strings.TrimSpace(value) == "" {
			return errEmpty
		}
		return nil
	})
}

// User accepts a login name.
func User() Text {
	return Is("user", "Specify a user name on the machine, such as ops.", spec.CheckUser)
}

// Project accepts a Google Cloud project ID.
func Project() Text {
	return Is("project", "Specify a project ID, such as acme-prod.", spec.CheckProject)
}

var (
	zoneRE  = regexp.MustCompile(`^[a-z]+-[a-z]+[0-9]+-[a-z]$`)
	cloudRE = regexp.MustCompile(`^[a-z]([a-z0-9-]{0,61}[a-z0-9])?$`)
)

// Zone accepts a Compute Engine zone name.
func Zone() Text {
	return Is("zone", "Specify a zone name, such as us-east4-a; gcloud compute zones list prints them.", func(value string) error {
		if !zoneRE.MatchString(value) {
			return errZone
		}
		return nil
	})
}

// CloudName accepts a Compute Engine resource name. of is the kind of resource, for the error message.
func CloudName(of string) Text { return Is(of, "Write it as gcloud prints it.", CheckCloudName) }

// CheckCloudName returns an error if value is not a valid Compute Engine resource name.
func CheckCloudName(value string) error {
	if !cloudRE.MatchString(value) {
		return errCloud
	}
	return nil
}
