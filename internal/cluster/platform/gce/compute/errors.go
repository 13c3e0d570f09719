// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package compute

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"cloud.google.com/go/compute/apiv1/computepb"
	"google.golang.org/api/googleapi"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/credentials"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/lazyregexp"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/shell"
)

// Error is a rejected API call or a failed operation. It is classified by Google's reason or code rather than by the
// message, except as described at refine.
type Error struct {
	Class  error    // such as model.ErrQuota
	Call   string   // such as disks.insert
	Name   string   // resource name
	Reason string   // Google's reason or code, such as quotaExceeded or QUOTA_EXCEEDED
	Text   string   // Google's message
	Zones  []string // for ErrExhausted: other zones that have capacity
	// For ErrDisabled: the API, and the project in which it is disabled. That may be the quota project of the credentials.
	service, consumer string
	err               error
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

// byReason maps the reasons in error responses to classes. Operation codes are the same words in another spelling; see
// camel.
var byReason = map[string]error{
	"quotaExceeded": model.ErrQuota, "limitExceeded": model.ErrQuota, "resourceQuotaExceeded": model.ErrQuota,
	"rateLimitExceeded": model.ErrTemporary, "userRateLimitExceeded": model.ErrTemporary, "concurrentOperationsQuotaExceeded": model.ErrTemporary,
	"resourceOperationRateExceeded": model.ErrRate,
	"backendError":                  model.ErrTemporary, "internalError": model.ErrTemporary,
	"accessNotConfigured": model.ErrDisabled, "SERVICE_DISABLED": model.ErrDisabled,
	"forbidden": model.ErrPermission, "insufficientPermissions": model.ErrPermission, "IAM_PERMISSION_DENIED": model.ErrPermission,
	"permissionsError": model.ErrPermission, "authError": model.ErrCredentials, "required_login": model.ErrCredentials,
	"alreadyExists": model.ErrTaken, "resourceAlreadyExists": model.ErrTaken, "duplicate": model.ErrTaken,
	"notFound": model.ErrNotFound, "resourceNotFound": model.ErrNotFound,
	"conditionNotMet":  model.ErrConflict,
	"resourceNotReady": model.ErrNotReady, "resourceInUseByAnotherResource": model.ErrInUse, "resourceInUse": model.ErrInUse,
	"zoneResourcePoolExhausted": model.ErrExhausted, "zoneResourcePoolExhaustedWithDetails": model.ErrExhausted, "stockout": model.ErrExhausted, "resourcePoolExhausted": model.ErrExhausted,
}

var byStatus = map[int]error{
	http.StatusUnauthorized: model.ErrCredentials, http.StatusForbidden: model.ErrPermission, http.StatusNotFound: model.ErrNotFound,
	http.StatusConflict: model.ErrTaken, http.StatusPreconditionFailed: model.ErrConflict, http.StatusTooManyRequests: model.ErrTemporary,
	http.StatusRequestTimeout: model.ErrTemporary,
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
		var reasons []string
		for _, info := range errorInfos(answer) {
			reasons = append(reasons, info.Reason)
			e.service = cmp.Or(e.service, info.Metadata["service"])
			e.consumer = cmp.Or(e.consumer, info.Metadata["consumer"])
		}
		for _, item := range answer.Errors {
			reasons = append(reasons, item.Reason)
		}
		e.Text = answer.Message
		e.Reason, e.Class = classOf(reasons, answer.Code)
		e.Class = refine(e)
		return e
	}
	if own, ok := errors.AsType[*credentials.Error](err); ok {
		e.Class, e.Text = model.ErrCredentials, own.Error()
		return e
	}
	e.Class, e.Text = model.ErrTemporary, err.Error()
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
		return reason, model.ErrTemporary
	}
	return reason, model.ErrInvalid
}

// constraint matches the name of an organization policy constraint.
var constraint = lazyregexp.New(`constraints/[A-Za-z.]*[A-Za-z]`)

// refine returns the class of the errors that have no reason of their own, and can be recognized only by their messages.
func refine(e *Error) error {
	switch {
	case strings.Contains(e.Text, "of type 'serviceAccount' was not found"):
		return model.ErrUnknownAccount
	case strings.Contains(e.Text, "Cloud KMS error when using key"):
		return model.ErrKey
	}
	return unmet(e)
}

// unmet refines the class of a "condition not met" error, which means either an outdated fingerprint or an organization
// policy violation. It is a policy violation if the call has no fingerprint or the message names a constraint.
func unmet(e *Error) error {
	call, _, _ := strings.Cut(e.Call, " ")
	_, verb, _ := strings.Cut(call, ".")
	if e.Class != model.ErrConflict || slices.Contains([]string{"setLabels", "setMetadata", "setTags"}, verb) && !constraint.MatchString(e.Text) { //nolint:errorlint // Class is a sentinel, never wrapped
		return e.Class
	}
	return model.ErrPolicy
}

// errorInfo is a google.rpc.ErrorInfo.
type errorInfo struct {
	Reason   string            `json:"reason"`
	Metadata map[string]string `json:"metadata"`
}

// errorInfos returns those details of an error response that have a reason.
func errorInfos(answer *googleapi.Error) []errorInfo {
	var out []errorInfo
	for _, detail := range answer.Details {
		data, err := json.Marshal(detail)
		if err != nil {
			continue
		}
		var info errorInfo
		if json.Unmarshal(data, &info) == nil && info.Reason != "" {
			out = append(out, info)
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
	e.Class = refine(e)
	return e
}

// NextStep holds the advice to the user for each error class.
var NextStep = map[error]string{
	model.ErrCredentials:    "Configure credentials for the provider, or run: gcloud auth application-default login.",
	model.ErrPermission:     "Grant the account that applies the role roles/compute.instanceAdmin.v1, for firewall rules roles/compute.securityAdmin, and for the machines' service account roles/iam.serviceAccountUser.",
	model.ErrQuota:          "Request an increase at https://console.cloud.google.com/iam-admin/quotas, free some quota, or configure fewer resources, and apply again.",
	model.ErrExhausted:      "Use another zone or machine type, or apply again later.",
	model.ErrTaken:          "Use another name for the cluster or the node. The resource that has this name was not modified.",
	model.ErrConflict:       "Check what else modifies it, and apply again.",
	model.ErrNotReady:       "Check what else modifies it, and apply again.",
	model.ErrInUse:          "Check what else modifies it, and apply again.",
	model.ErrNotFound:       "Specify one that exists.",
	model.ErrTemporary:      "Apply again. Check https://status.cloud.google.com for outages.",
	model.ErrPolicy:         "Use a configuration that it allows, or have an organization administrator exempt the project, and apply again.",
	model.ErrRate:           "Wait a few minutes, and apply again.",
	model.ErrUnknownAccount: "Check gce.service_account. If the account was just created, apply again.",
	model.ErrKey:            "Check that the key exists and is enabled, and grant roles/cloudkms.cryptoKeyEncrypterDecrypter on it to service-PROJECT_NUMBER@compute-system.iam.gserviceaccount.com. Apply again.",
	model.ErrInvalid:        "Correct it and apply again.",
}

// advice returns what the user should do about err.
func advice(err error) string {
	e, ok := errors.AsType[*Error](err)
	switch {
	case !ok:
		return "Apply again."
	case errors.Is(e.Class, model.ErrDisabled):
		return "Enable it: " + EnableCommand(e)
	case len(e.Zones) > 0:
		return "Use another zone (" + strings.Join(e.Zones, ", ") + " had capacity) or machine type, or apply again later."
	}
	violated := strings.Replace(constraint.FindString(e.Text), ".managed.", ".", 1) // a managed constraint replaces the one of the same name
	if says := model.Constraint(violated).Advice(); says != "" && errors.Is(e.Class, model.ErrPolicy) {
		return says + " Apply again."
	}
	return NextStep[e.Class]
}

// EnableCommand returns the command that enables the API for which err is model.ErrDisabled.
func EnableCommand(err error) string {
	const enable = "gcloud services enable "
	e, ok := errors.AsType[*Error](err)
	if !ok || e.service == "" || e.consumer == "" {
		return enable + "compute.googleapis.com cloudresourcemanager.googleapis.com iam.googleapis.com"
	}
	return enable + shell.Word(e.service) + " --project " + shell.Word(model.LastSegment(e.consumer))
}

// Brief describes err without Google's message, if its class says enough.
func Brief(err error) string {
	e, ok := errors.AsType[*Error](err)
	if ok && (errors.Is(e.Class, model.ErrDisabled) || errors.Is(e.Class, model.ErrPermission)) {
		return e.Call + ": " + e.Class.Error()
	}
	return err.Error()
}

// WithAdvice adds context and advice to err, unless it is nil or already has them.
func WithAdvice(what string, err error) error {
	if err == nil {
		return nil
	}
	if _, ok := errors.AsType[*problem.Cause](err); ok {
		return err
	}
	return &problem.Cause{What: what, Err: err, Next: advice(err)}
}
