// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package credentials

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/machines"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/textfile"
)

// Environment variables that configure Compute Engine access if the settings do not. Except for the endpoint, they
// are those of Google's provider (ProviderConfigure and HandleSDKDefaults in its source).
const (
	EndpointVariable    = "HOLDFAST_GCE_ENDPOINT"
	TokenVariable       = "GOOGLE_OAUTH_ACCESS_TOKEN"
	ImpersonateVariable = "GOOGLE_IMPERSONATE_SERVICE_ACCOUNT"
	BillingVariable     = "GOOGLE_BILLING_PROJECT"
	OverrideVariable    = "USER_PROJECT_OVERRIDE"
	ReasonVariable      = "CLOUDSDK_CORE_REQUEST_REASON"
)

// JSONVariables hold JSON credentials or the path of their file. The first that is set is used.
var JSONVariables = []string{"GOOGLE_CREDENTIALS", "GOOGLE_CLOUD_KEYFILE_JSON", "GCLOUD_KEYFILE_JSON"}

// Settings are the values of the provider's attribute gce. The command line has none, and uses only the environment.
type Settings struct {
	Credentials, CredentialsFile, AccessToken string
	External                                  *model.ExternalCredentials
	Impersonate                               string
	Delegates, Scopes                         []string
	BillingProject                            string
	UserProjectOverride                       *bool
	RequestReason, Endpoint                   string
	SkipPermissionCheck                       bool
}

// Read completes the settings from the environment, and reads the files that they name.
func (s Settings) Read(getenv func(string) string) (api model.API, problems []*problem.Error) {
	api = model.API{
		Endpoint: cmp.Or(s.Endpoint, getenv(EndpointVariable)), SkipPermissionCheck: s.SkipPermissionCheck,
		Scopes: machines.Scopes(s.Scopes), RequestReason: cmp.Or(s.RequestReason, getenv(ReasonVariable)),
		BillingProject: cmp.Or(s.BillingProject, getenv(BillingVariable)),
	}
	for _, read := range []func(*model.API, func(string) string) *problem.Error{s.readSource, s.readImpersonation, s.readOverride} {
		if p := read(&api, getenv); p != nil {
			problems = append(problems, p)
		}
	}
	return api, problems
}

// readSource reads the caller's own credentials. Any of them in the configuration disables all variables, and among the
// variables the access token has precedence.
func (s Settings) readSource(api *model.API, getenv func(string) string) (p *problem.Error) {
	switch {
	case s.External != nil:
		api.External = &model.ExternalCredentials{Audience: s.External.Audience, ServiceAccount: machines.Account(s.External.ServiceAccount),
			IdentityToken: strings.TrimSpace(s.External.IdentityToken)}
	case s.AccessToken != "":
		api.AccessToken, p = readToken(s.AccessToken, "gce.access_token")
	case s.CredentialsFile != "":
		file := s.CredentialsFile
		text, err := readSecretFile(file)
		if err != nil {
			return &problem.Error{Field: "gce.credentials_file", What: "The credentials cannot be read", Why: err.Error(), Next: "Specify the file that gcloud or the console generated."}
		}
		api.Credentials, p = parseCredentials(text, file)
	case s.Credentials != "":
		api.Credentials, p = readCredentials(s.Credentials, "gce.credentials")
	case getenv(TokenVariable) != "":
		api.AccessToken, p = readToken(getenv(TokenVariable), TokenVariable)
	default:
		if i := slices.IndexFunc(JSONVariables, func(name string) bool { return getenv(name) != "" }); i >= 0 {
			api.Credentials, p = readCredentials(getenv(JSONVariables[i]), JSONVariables[i])
		}
	}
	return p
}

func (s Settings) readImpersonation(api *model.API, getenv func(string) string) *problem.Error {
	account, from := s.Impersonate, "gce.impersonate_service_account"
	if account == "" {
		account, from = getenv(ImpersonateVariable), ImpersonateVariable
	}
	if account == "" && len(s.Delegates) > 0 {
		return &problem.Error{Field: "gce.impersonate_service_account_delegates", What: "No service account to impersonate",
			Why: "delegates are set, but neither gce.impersonate_service_account nor " + ImpersonateVariable + " is", Next: "Set one of them, or remove the delegates."}
	}
	api.Impersonate = machines.Account(account)
	for _, delegate := range s.Delegates {
		api.Delegates = append(api.Delegates, machines.Account(delegate))
	}
	for _, name := range append([]string{api.Impersonate}, api.Delegates...) {
		if uniqueID := strings.Trim(name, "0123456789") == ""; !uniqueID && !machines.IsEmail(name) {
			return &problem.Error{Field: "gce.impersonate_service_account", What: "Invalid service account",
				Why: fmt.Sprintf("%q in %s or its delegates is not an email address", name, from), Next: "Write it as NAME@PROJECT.iam.gserviceaccount.com."}
		}
	}
	return nil
}

func (s Settings) readOverride(api *model.API, getenv func(string) string) *problem.Error {
	api.UserProjectOverride = s.UserProjectOverride != nil && *s.UserProjectOverride
	value := getenv(OverrideVariable)
	if s.UserProjectOverride != nil || value == "" {
		return nil
	}
	var err error
	if api.UserProjectOverride, err = strconv.ParseBool(value); err != nil {
		return &problem.Error{What: "Invalid environment variable", Why: fmt.Sprintf("%s is %q", OverrideVariable, value), Next: "Set it to true or false."}
	}
	return nil
}

// The following functions never quote a value, because it may be a malformed secret. from names its source.

// readToken returns the access token that value holds, or that is in the file of that name.
func readToken(value, from string) (string, *problem.Error) {
	if text, err := readSecretFile(value); err == nil {
		value = text
	}
	value = strings.TrimSpace(value)
	// A token may contain slashes, but does not start like a path.
	if value == "" || strings.ContainsAny(value[:1], "/.~{") || strings.ContainsFunc(value, func(r rune) bool { return r <= ' ' || r > '~' }) {
		return "", &problem.Error{Field: "gce.access_token", What: "Invalid access token", Why: from + " is neither an access token nor the path of a readable file with one",
			Next: "Use the output of gcloud auth print-access-token, without the word Bearer."}
	}
	return value, nil
}

// readCredentials returns the JSON that value holds, or that is in the file of that name.
func readCredentials(value, from string) ([]byte, *problem.Error) {
	if strings.HasPrefix(strings.TrimSpace(string(textfile.Normalize([]byte(value)))), "{") {
		return parseCredentials(value, from)
	}
	text, err := readSecretFile(value)
	if err == nil {
		return parseCredentials(text, "the file of "+from)
	}
	reason := "it is empty, or is not a file of text"
	if e, ok := errors.AsType[*fs.PathError](err); ok {
		reason = e.Err.Error()
	}
	return nil, &problem.Error{Field: "gce.credentials", What: "The credentials cannot be read", Why: from + " is neither valid JSON nor the path of a readable file: " + reason,
		Next: "Use the JSON that gcloud or the console generated, such as a service account key, or the path of its file."}
}

func parseCredentials(text, from string) ([]byte, *problem.Error) {
	data := textfile.Normalize([]byte(text))
	_, err := textfile.ParseJSON(data)
	if err == nil {
		return data, nil
	}
	p := &problem.Error{Field: "gce.credentials", What: "Invalid credentials", Why: from + " is not valid JSON", Next: "Use the JSON that gcloud or the console generated, such as a service account key."}
	if at, ok := errors.AsType[*textfile.Error](err); ok { // the error's text quotes a character
		p.Why += fmt.Sprintf(": see line %d, column %d", at.Line, at.Column)
	}
	return nil, p
}

// readSecretFile reads a file that must not be empty. "~/" is the home directory. Its errors name the file.
func readSecretFile(file string) (string, error) {
	const limit = 1 << 20
	if rest, ok := strings.CutPrefix(file, "~/"); ok {
		if home, err := os.UserHomeDir(); err == nil {
			file = filepath.Join(home, rest)
		}
	}
	b, err := textfile.ReadKeys(file, limit)
	if err == nil && len(b) == 0 {
		err = fmt.Errorf("%s is empty", file)
	}
	return string(b), err
}
