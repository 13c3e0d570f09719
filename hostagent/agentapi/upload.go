// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agentapi

import (
	"context"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/lazyregexp"
)

// Uploads reports whether the step has local files: a source, or scripts.
func (s Step) Uploads() bool {
	if s.File != nil {
		return s.File.Source != ""
	}
	return s.Shell != nil && len(s.Shell.Scripts) > 0
}

// Destination returns the path to which a step uploads. It is empty for scripts.
func (s Step) Destination() string {
	if s.File == nil {
		return ""
	}
	return s.File.Path
}

// WithoutLocalPaths returns a copy of steps without the paths of their local files. These differ between two checkouts, and
// SHA256 covers all that they mean for a machine.
func WithoutLocalPaths(steps []Step) []Step {
	steps = slices.Clone(steps)
	for i := range steps {
		s := &steps[i]
		if s.File != nil {
			s.File = new(*s.File)
			s.File.Source = ""
		}
		if s.Shell != nil {
			s.Shell = new(*s.Shell)
			s.Shell.Scripts = nil
		}
	}
	return steps
}

var sumRE = lazyregexp.New(`^([0-9a-f]{64})?$`)

// changesSum reports whether a change is that of a step's SHA256, and not of a variable with that name.
func changesSum(c Change) bool {
	return strings.HasSuffix(c.Attribute, ".sha256") && sumRE.MatchString(c.From) && sumRE.MatchString(c.To)
}

// Uploader is a Backend that accepts the local files of steps.
type Uploader interface {
	// Upload is documented at Client.Upload.
	Upload(ctx context.Context, step, destination string, stream io.Reader) (missing []int, err error)
}

type uploaded struct {
	Missing []int `json:"missing"`
}

// Upload sends a stream of package provision/upload for a step that has yet to run, and returns the indexes of the files
// that the node still lacks. It changes nothing at the destination. Unlike the other calls, it has no timeout of its own.
func (c *Client) Upload(ctx context.Context, step, destination string, stream io.Reader, size int64) (missing []int, err error) {
	query := url.Values{"step": {step}, "path": {destination}}
	req, err := http.NewRequestWithContext(ctx, http.MethodPut, "http://agent/v1/upload?"+query.Encode(), stream)
	if err != nil {
		return nil, err
	}
	req.ContentLength = size
	answer, err := send[uploaded](c, req, "/v1/upload")
	return answer.Missing, err
}

func serveUpload(u Uploader) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		query := r.URL.Query()
		body := liveBody{body: r.Body, conn: http.NewResponseController(w)}
		missing, err := u.Upload(r.Context(), query.Get("step"), query.Get("path"), body)
		if err != nil {
			// A sender that is still writing would see only a broken connection, and try again.
			_, _ = io.Copy(io.Discard, body)
		}
		answer(w, uploaded{Missing: missing}, err)
	}
}

// uploadSilence is how long the sender of an upload may pause. sshd may take hours to notice that it has vanished.
const uploadSilence = 2 * time.Minute

// A liveBody is the body of a request that fails after uploadSilence without data.
type liveBody struct {
	body io.Reader
	conn *http.ResponseController
}

// Read implements io.Reader.
func (b liveBody) Read(p []byte) (int, error) {
	if err := b.conn.SetReadDeadline(time.Now().Add(uploadSilence)); err != nil {
		return 0, err
	}
	defer func() { _ = b.conn.SetReadDeadline(time.Time{}) }() // the next read reports a closed connection
	return b.body.Read(p)
}
