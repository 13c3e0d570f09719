// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agentapi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/textfile"
)

// MaxBody bounds the body of a request in bytes.
const MaxBody = 16 << 20

// Descriptions of request bodies, for error messages.
const (
	aSpec    = "the node spec"
	aRequest = "the request"
)

// Backend is the agent as the handler uses it. It must be safe for concurrent use. An error other than an *Error is
// reported as an internal failure of the agent.
type Backend interface {
	// Status never blocks on a disk.
	Status(ctx context.Context) Status
	// PutSpec sets the node's spec. With dryRun, it only reports what would change.
	PutSpec(ctx context.Context, spec *Spec, secrets Secrets, dryRun bool) (SpecResult, error)
	Pending(ctx context.Context) (Pending, error)
	// Client documents the certificate methods.
	PKI(ctx context.Context) (PKI, error)
	MakeCA(ctx context.Context, ca NewCA) (PKI, error)
	ExportPKI(ctx context.Context, to []string) (PKIBundle, error)
	ImportPKI(ctx context.Context, b PKIBundle) (PKI, error)
	IssueCertificate(ctx context.Context) (PKI, error)
	ForgetCAs(ctx context.Context) (PKI, error)
	Devices(ctx context.Context) (any, error)
	// Start, Stop and Restart block until the operation completes or fails.
	Start(ctx context.Context) error
	Stop(ctx context.Context) error
	Restart(ctx context.Context) error
}

// Converter is a Backend that can convert its engine's logs to the log backend in the spec.
type Converter interface {
	// ConvertLog restarts the engine, which converts its logs before it serves.
	ConvertLog(ctx context.Context) error
}

// Handler serves the API.
func Handler(b Backend) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /v1/status", func(w http.ResponseWriter, r *http.Request) { answer(w, b.Status(r.Context()), nil) })
	mux.HandleFunc("GET /v1/devices", func(w http.ResponseWriter, r *http.Request) {
		d, err := b.Devices(r.Context())
		answer(w, d, err)
	})
	mux.HandleFunc("PUT /v1/spec", func(w http.ResponseWriter, r *http.Request) {
		dry, err := dryRun(r)
		if err != nil {
			answer(w, nil, err)
			return
		}
		req, err := decode[SpecRequest](http.MaxBytesReader(w, r.Body, MaxBody), aSpec)
		if err != nil {
			answer(w, nil, err)
			return
		}
		res, err := b.PutSpec(r.Context(), &req.Spec, req.Secrets, dry)
		answer(w, res, err)
	})
	mux.HandleFunc("GET /v1/pending", func(w http.ResponseWriter, r *http.Request) {
		p, err := b.Pending(r.Context())
		answer(w, p, err)
	})
	handlePKI(mux, b)
	handleSigner(mux, b)
	if s, ok := b.(ClientSigner); ok {
		mux.HandleFunc("POST /v1/pki/client", with(s.SignClientCertificate))
	}
	if c, ok := b.(Applies); ok {
		mux.HandleFunc("POST /v1/apply", with(c.Apply))
	}
	if s, ok := b.(Soaks); ok {
		mux.HandleFunc("PUT /v1/soak", with(s.SetSoak))
	}
	if u, ok := b.(Uploader); ok {
		mux.HandleFunc("PUT /v1/upload", serveUpload(u))
	}
	if o, ok := b.(Owner); ok {
		mux.HandleFunc("GET /v1/engine/token", func(w http.ResponseWriter, r *http.Request) {
			t, err := o.EngineToken(r.Context())
			answer(w, t, err)
		})
	}
	engine := map[string]func(context.Context) error{"start": b.Start, "stop": b.Stop, "restart": b.Restart}
	if c, ok := b.(Converter); ok {
		engine["convert"] = c.ConvertLog
	}
	for name, do := range engine {
		mux.HandleFunc("POST /v1/engine/"+name, func(w http.ResponseWriter, r *http.Request) {
			if err := do(r.Context()); err != nil {
				answer(w, nil, err)
				return
			}
			answer(w, b.Status(r.Context()), nil)
		})
	}
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		w.WriteHeader(http.StatusNotFound)
		write(w, &problem.Cause{What: fmt.Sprintf("%s %s is not part of the agent's API", r.Method, r.URL.Path),
			Next: "Use the holdfast binary and the provider from the same release."})
	})
	return mux
}

func dryRun(r *http.Request) (bool, error) {
	switch v := r.URL.Query().Get("dry_run"); v {
	case "":
		return r.URL.Query().Has("dry_run"), nil
	case "1", "true":
		return true, nil
	case "0", "false":
		return false, nil
	default: // never apply a change because of a mistyped value
		return false, &problem.Cause{What: "the request is refused", Why: fmt.Sprintf("dry_run = %q: unknown value", v), Next: "Use dry_run=1 or omit it.", Field: "dry_run"}
	}
}

// handlePKI registers the certificate routes.
func handlePKI(mux *http.ServeMux, b Backend) {
	mux.HandleFunc("GET /v1/pki", func(w http.ResponseWriter, r *http.Request) {
		p, err := b.PKI(r.Context())
		answer(w, p, err)
	})
	mux.HandleFunc("POST /v1/pki/ca", with(b.MakeCA))
	mux.HandleFunc("POST /v1/pki/export", func(w http.ResponseWriter, r *http.Request) {
		with(func(ctx context.Context, to Recipients) (PKIBundle, error) {
			if named, ok := b.(ServerExporter); ok {
				return named.ExportPKIToServer(ctx, r.URL.Query().Get("server"), to.Recipients)
			}
			return b.ExportPKI(ctx, to.Recipients)
		})(w, r)
	})
	mux.HandleFunc("POST /v1/pki/import", with(b.ImportPKI))
	for name, do := range map[string]func(context.Context) (PKI, error){"issue": b.IssueCertificate, "forget": b.ForgetCAs} {
		mux.HandleFunc("POST /v1/pki/"+name, func(w http.ResponseWriter, r *http.Request) {
			p, err := do(r.Context())
			answer(w, p, err)
		})
	}
}

// with serves a request whose body is a T.
func with[T, A any](do func(context.Context, T) (A, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		body, err := decode[T](http.MaxBytesReader(w, r.Body, MaxBody), aRequest)
		if err != nil {
			answer(w, nil, err)
			return
		}
		a, err := do(r.Context(), *body)
		answer(w, a, err)
	}
}

// DecodeSpec reads one spec, and rejects unknown fields.
func DecodeSpec(r io.Reader) (*Spec, error) { return decode[Spec](r, aSpec) }

// decode reads one T, and rejects unknown fields. noun describes the input in errors. The input is never quoted in an
// error, because it may contain secrets.
func decode[T any](r io.Reader, noun string) (*T, error) {
	v := new(T)
	text, err := io.ReadAll(r)
	if err == nil {
		text, err = textfile.Text(text)
	}
	if err == nil {
		_, err = textfile.Decode(text, v)
	}
	if err == nil {
		return v, nil
	}
	e := &problem.Cause{What: noun + " is refused", Why: err.Error(), Next: "Use the holdfast binary and the provider from the same release."}
	if noun == aSpec {
		e.Next = "Compare it with the spec that GET /v1/status shows."
	}
	if large, ok := errors.AsType[*http.MaxBytesError](err); ok {
		e.Why, e.Next = fmt.Sprintf("it exceeds %d bytes", large.Limit), "Reduce the size of its provisioning steps and secrets: upload large files with source."
	}
	if wrong, ok := errors.AsType[*textfile.Error](err); ok {
		e.Field = wrong.Field
	}
	return nil, e
}

func answer(w http.ResponseWriter, v any, err error) {
	if err == nil {
		w.Header().Set("Content-Type", "application/json")
		write(w, v)
		return
	}
	e, ok := errors.AsType[*problem.Cause](err)
	code := http.StatusUnprocessableEntity
	if !ok {
		code = http.StatusInternalServerError
		e = &problem.Cause{What: "the agent failed", Why: err.Error(), Next: "See the agent's log."}
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(code)
	write(w, &problem.Cause{What: e.What, Why: e.Problem().Why, Next: e.Next, Field: e.Field, DiskAbsent: e.DiskAbsent})
}

func write(w io.Writer, v any) {
	enc := json.NewEncoder(w)
	enc.SetIndent("", "  ")
	_ = enc.Encode(v) // fails only if the client has disconnected
}
