// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package autojoin

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"os"
	"time"

	"cloud.google.com/go/compute/metadata"
	"golang.org/x/oauth2"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/googleauth"
)

const readScope = "https://www.googleapis.com/auth/compute.readonly"

// A gceSession has what the credentials decide. It lasts as long as its token, so a replaced key file takes effect.
type gceSession struct {
	token             *oauth2.Token
	project, endpoint string
}

// authenticate replaces the session, unless it is still valid.
func (q *gceQuery) authenticate(ctx context.Context) error {
	if q.session.token.Valid() {
		return nil
	}
	type result struct {
		session gceSession
		err     error
	}
	// Google's library does not cancel every request with ctx, but limits the time of each.
	done := make(chan result, 1) // one result, whether it is awaited or not
	go func() {
		session, err := q.newSession(ctx)
		done <- result{session, err}
	}()
	select {
	case r := <-done:
		q.session = r.session
		return r.err
	case <-ctx.Done():
		return fmt.Errorf("cannot get a token for Compute Engine: %w", ctx.Err())
	}
}

// newSession reads only the query's options.
func (q *gceQuery) newSession(ctx context.Context) (gceSession, error) {
	ctx = context.WithValue(ctx, oauth2.HTTPClient, &http.Client{Timeout: requestTimeout})
	found, token, err := q.login(ctx)
	if err != nil && q.CredentialsFile != "" {
		return gceSession{}, fmt.Errorf("credentials_file: %w", err)
	}
	if err != nil {
		return gceSession{}, fmt.Errorf("cannot use the Application Default Credentials: %w. Attach a service account with compute.instances.list, or set credentials_file", err)
	}
	project, err := q.findProject(ctx, found, metadata.ProjectIDWithContext)
	if err != nil {
		return gceSession{}, fmt.Errorf("cannot read the project of this machine: %w. Set project_name", err)
	}
	return gceSession{token: token, project: project, endpoint: cmp.Or(q.Endpoint, "https://compute."+found.Domain+"/compute/v1")}, nil
}

func (q *gceQuery) login(ctx context.Context) (found googleauth.Credentials, _ *oauth2.Token, err error) {
	if q.CredentialsFile != "" {
		found, err = googleauth.FromFile(ctx, q.CredentialsFile, readScope)
	} else {
		found, err = googleauth.Default(ctx, readScope)
	}
	if err != nil {
		return found, nil, err
	}
	token, err := found.Tokens.Token()
	return found, token, err
}

// findProject prefers the machine's project to that of the default credentials, as Consul does.
func (q *gceQuery) findProject(ctx context.Context, found googleauth.Credentials, ofMachine func(context.Context) (string, error)) (string, error) {
	switch {
	case q.Project != "":
		return q.Project, nil
	case q.CredentialsFile != "" && found.Project != "":
		return found.Project, nil
	}
	timeout := requestTimeout
	if found.Project != "" { // this may not be Compute Engine, and the caller needs the rest of its time for the list
		timeout = 2 * time.Second
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	project, err := ofMachine(ctx)
	if err != nil && found.Project != "" {
		return found.Project, nil
	}
	return project, err
}

// principal describes whose token the query sends.
func (q *gceQuery) principal() string {
	if q.CredentialsFile == "" && os.Getenv(googleauth.FileVariable) != "" {
		return "The account in " + googleauth.FileVariable
	}
	return "The service account"
}
