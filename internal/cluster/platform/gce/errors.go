// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"cloud.google.com/go/compute/apiv1/computepb"
	"google.golang.org/api/googleapi"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// These are the classes of an *Error. The class determines how the error is handled and which advice the user gets.
var (
	ErrCredentials = errors.New("the credentials are missing or not accepted")
	ErrPermission  = errors.New("a permission is missing")
	ErrDisabled    = errors.New("the API is not enabled in the project")
	ErrQuota       = errors.New("a quota of the project is exhausted")
	ErrExhausted   = errors.New("the zone has no capacity for the machine")
	ErrTaken       = errors.New("the name is taken")
	ErrNotFound    = errors.New("it does not exist")
	ErrConflict    = errors.New("it was modified concurrently")
	ErrNotReady    = errors.New("another operation on it is in progress")
	ErrInUse       = errors.New("it is in use by another resource")
	ErrPolicy      = errors.New("an organization policy forbids it")
	ErrInvalid     = errors.New("the API rejects the value")
	// ErrTemporary is returned when temporary failures have persisted for API.RetryFor.
	ErrTemporary = problem.NoAnswer("the API does not respond correctly")
)

// Error is a rejected API call or a failed operation. It is classified by Google's reason or code rather than by the
// message, except as described at unmet.
type Error struct {
	Class  error    // one of the above
	Call   string   // such as disks.insert
	Name   string   // resource name
	Reason string   // Google's reason or code, such as quotaExceeded or QUOTA_EXCEEDED
	Text   string   // Google's message
	Zones  []string // for ErrExhausted: other zones that have capacity
	err    error
}

func (e *Error) Error() string {
	s := e.Call + " " + e.Name + ": " + e.Class.Error()
	if e.Text != "" {
		s += ": " + strings.TrimSuffix(e.Text, ".")
	}
	return s
}

// Unwrap returns the class and the underlying error.
func (e *Error) Unwrap() []error {
	if e.err == nil {
		return []error{e.Class}
	}
	return []error{e.Class, e.err}
}

// stale reports whether a call failed because its observation was out of date. The caller should observe again instead
// of failing.
func stale(err error) bool {
	for _, class := range []error{ErrConflict, ErrNotReady, ErrNotFound, ErrInUse, errChanged} {
		if errors.Is(err, class) {
			return true
		}
	}
	return false
}

// errChanged means that a resource has changed since it was observed.
var errChanged = errors.New("it has changed since it was read")

// byReason maps the reasons in error responses to classes. Operation codes are the same words in another spelling; see
// camel.
var byReason = map[string]error{
	"quotaExceeded": ErrQuota, "limitExceeded": ErrQuota, "resourceQuotaExceeded": ErrQuota,
	"rateLimitExceeded": ErrTemporary, "userRateLimitExceeded": ErrTemporary, "concurrentOperationsQuotaExceeded": ErrTemporary,
	"backendError": ErrTemporary, "internalError": ErrTemporary,
	"accessNotConfigured": ErrDisabled, "SERVICE_DISABLED": ErrDisabled,
	"forbidden": ErrPermission, "insufficientPermissions": ErrPermission, "IAM_PERMISSION_DENIED": ErrPermission,
	"permissionsError": ErrPermission, "authError": ErrCredentials, "required_login": ErrCredentials,
	"alreadyExists": ErrTaken, "resourceAlreadyExists": ErrTaken, "duplicate": ErrTaken,
	"notFound": ErrNotFound, "resourceNotFound": ErrNotFound,
	"conditionNotMet":  ErrConflict,
	"resourceNotReady": ErrNotReady, "resourceInUseByAnotherResource": ErrInUse, "resourceInUse": ErrInUse,
	"zoneResourcePoolExhausted": ErrExhausted, "zoneResourcePoolExhaustedWithDetails": ErrExhausted, "stockout": ErrExhausted, "resourcePoolExhausted": ErrExhausted,
}

var byStatus = map[int]error{
	http.StatusUnauthorized: ErrCredentials, http.StatusForbidden: ErrPermission, http.StatusNotFound: ErrNotFound,
	http.StatusConflict: ErrTaken, http.StatusPreconditionFailed: ErrConflict, http.StatusTooManyRequests: ErrTemporary,
	http.StatusRequestTimeout: ErrTemporary,
}

// camel converts an operation code to the spelling of reasons: RESOURCE_NOT_READY becomes resourceNotReady.
func camel(code string) string {
	words := strings.Split(strings.ToLower(code), "_")
	for i, w := range words[1:] {
		if w != "" {
			words[i+1] = strings.ToUpper(w[:1]) + w[1:]
		}
	}
	return strings.Join(words, "")
}

// classify converts the error of a call to an *Error. A cancellation is only wrapped.
func classify(call, name string, err error) error {
	if err == nil {
		return nil
	}
	e := &Error{Call: call, Name: name, err: err}
	if answer, ok := errors.AsType[*googleapi.Error](err); ok {
		reasons := detailReasons(answer)
		for _, item := range answer.Errors {
			reasons = append(reasons, item.Reason)
		}
		e.Text = answer.Message
		e.Reason, e.Class = classOf(reasons, answer.Code)
		e.Class = unmet(e)
		return e
	}
	if own, ok := errors.AsType[*credentialsError](err); ok {
		e.Class, e.Text = ErrCredentials, own.Error()
		return e
	}
	e.Class, e.Text = ErrTemporary, err.Error()
	if errors.Is(err, context.Canceled) {
		return fmt.Errorf("%s %s: %w", call, name, err)
	}
	return e
}

// classOf returns the class of the first known reason, or else the class of the HTTP status.
func classOf(reasons []string, status int) (reason string, class error) {
	for _, r := range reasons {
		if class, ok := byReason[r]; ok {
			return r, class
		}
	}
	if len(reasons) > 0 {
		reason = reasons[0]
	}
	if class, ok := byStatus[status]; ok {
		return reason, class
	}
	if status >= 500 {
		return reason, ErrTemporary
	}
	return reason, ErrInvalid
}

// constraint matches the name of an organization policy constraint.
var constraint = regexp.MustCompile(`constraints/[A-Za-z.]+`)

// unmet refines the class of a "condition not met" error, which means either an outdated fingerprint or an organization
// policy violation. It is a policy violation if the call has no fingerprint or the message names a constraint.
func unmet(e *Error) error {
	call, _, _ := strings.Cut(e.Call, " ")
	_, verb, _ := strings.Cut(call, ".")
	if e.Class != ErrConflict || slices.Contains([]string{"setLabels", "setMetadata", "setTags"}, verb) && !constraint.MatchString(e.Text) { //nolint:errorlint // Class is a sentinel, never wrapped
		return e.Class
	}
	return ErrPolicy
}

// byConstraint holds the advice for policies that the configuration can comply with.
var byConstraint = map[string]string{
	"constraints/compute.requireOsLogin":       "Set os_login = true, and user to the OS Login user name of the key's owner. Apply again.",
	"constraints/compute.vmExternalIpAccess":   "Set external_addresses = false, and reach the machines from within the network or through ssh.proxy_command or ssh.jump; or have the machines exempted from the policy. Apply again.",
	"constraints/compute.trustedImageProjects": "Use an image of a project that the policy allows. Apply again.",
}

// detailReasons returns the reasons of the google.rpc.ErrorInfo details in an error response.
func detailReasons(answer *googleapi.Error) []string {
	var out []string
	for _, detail := range answer.Details {
		data, err := json.Marshal(detail)
		if err != nil {
			continue
		}
		var info struct {
			Reason string `json:"reason"`
		}
		if json.Unmarshal(data, &info) == nil && info.Reason != "" {
			out = append(out, info.Reason)
		}
	}
	return out
}

// failed returns the error of a finished operation, or nil if it succeeded.
func failed(call, name string, op *computepb.Operation) error {
	failures := op.GetError().GetErrors()
	if len(failures) == 0 {
		if op.GetHttpErrorStatusCode() >= 400 {
			_, class := classOf(nil, int(op.GetHttpErrorStatusCode()))
			return &Error{Call: call, Name: name, Class: class, Text: op.GetHttpErrorMessage()}
		}
		return nil
	}
	e := &Error{Call: call, Name: name, Reason: failures[0].GetCode()}
	var codes, texts []string
	for _, f := range failures {
		codes = append(codes, camel(f.GetCode()))
		texts = append(texts, f.GetMessage())
		for _, d := range f.GetErrorDetails() {
			if zones := d.GetErrorInfo().GetMetadatas()["zonesAvailable"]; zones != "" {
				e.Zones = append(e.Zones, strings.Split(zones, ",")...)
			}
		}
	}
	slices.Sort(e.Zones)
	e.Text = strings.Join(texts, "; ")
	_, e.Class = classOf(codes, int(op.GetHttpErrorStatusCode()))
	e.Class = unmet(e)
	return e
}

// next holds the advice to the user for each error class.
var next = map[error]string{
	ErrCredentials: "Configure credentials for the provider, or run: gcloud auth application-default login.",
	ErrPermission:  "Grant the account that applies the role roles/compute.instanceAdmin.v1, for firewall rules roles/compute.securityAdmin, and for the machines' service account roles/iam.serviceAccountUser.",
	ErrDisabled:    "Enable it: gcloud services enable compute.googleapis.com.",
	ErrQuota:       "Request an increase at https://console.cloud.google.com/iam-admin/quotas, free some quota, or configure fewer resources, and apply again.",
	ErrExhausted:   "Use another zone or machine type, or apply again later.",
	ErrTaken:       "Use another name for the cluster or the node. The resource that has this name was not modified.",
	ErrConflict:    "Check what else modifies it, and apply again.",
	ErrNotReady:    "Check what else modifies it, and apply again.",
	ErrInUse:       "Check what else modifies it, and apply again.",
	ErrNotFound:    "Specify one that exists.",
	ErrTemporary:   "Apply again. Check https://status.cloud.google.com for outages.",
	ErrPolicy:      "Use a configuration that it allows, or have an organization administrator exempt the project, and apply again.",
	ErrInvalid:     "Correct it and apply again.",
}

// advice returns what the user should do about err.
func advice(err error) string {
	e, ok := errors.AsType[*Error](err)
	switch {
	case !ok:
		return "Apply again."
	case len(e.Zones) > 0:
		return "Use another zone (" + strings.Join(e.Zones, ", ") + " had capacity) or machine type, or apply again later."
	}
	if says, ok := byConstraint[constraint.FindString(e.Text)]; ok && errors.Is(e.Class, ErrPolicy) {
		return says
	}
	return next[e.Class]
}

// advised adds context and advice to err, unless it is nil or already has them.
func advised(what string, err error) error {
	if err == nil {
		return nil
	}
	if _, ok := errors.AsType[*problem.Cause](err); ok {
		return err
	}
	return &problem.Cause{What: what, Err: err, Next: advice(err)}
}

// problems collects errors that are reported together.
type problems []error

func (p *problems) add(err error) {
	if err != nil {
		*p = append(*p, err)
	}
}

// join combines the errors into one, or returns nil if the list is empty.
func (p problems) join(what string) error {
	switch len(p) {
	case 0:
		return nil
	case 1:
		return p[0]
	}
	return &problem.Cause{What: what, Err: errors.Join(p...), Next: "Fix each of these and try again."}
}

// nodeError is a failure of one node.
type nodeError struct {
	node string
	err  error
}

func (e nodeError) Error() string { return "node " + e.node + ": " + e.err.Error() }
func (e nodeError) Unwrap() error { return e.err }

// credentialsError is a failure to find or use credentials, before any call.
type credentialsError struct{ err error }

func (e *credentialsError) Error() string { return e.err.Error() }
func (e *credentialsError) Unwrap() error { return e.err }
