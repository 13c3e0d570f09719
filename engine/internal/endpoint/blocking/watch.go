// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package blocking

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/memo"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/authz"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/admission"
)

const indexHeader = "X-Consul-Index"

// A request may repeat its handler attemptBurst times without delay, and then once per attemptInterval. That bounds both the
// cost of a watcher under unrelated changes, and the delay of a relevant change among them.
const (
	attemptInterval = 200 * time.Millisecond
	attemptBurst    = 5
)

// ErrWithheld is returned by the writes of a response that is not sent. A handler that streams must stop without aborting the
// connection.
var ErrWithheld = errors.New("the client already has this response")

var (
	notFound        = memo.Digest(nil)
	noChanges       = memo.Digest([]byte("[]"))
	noChangesPretty = memo.Digest([]byte("[]\n"))
)

// Serve calls the handler of a GET request, and calls it again for as long as a blocking query would receive the response that
// it already has. An index only shows that a response may have changed: it also covers entries that parameters or permissions
// remove, and fields that the route omits.
//
// It has no effect unless the handler passes its ResponseWriter to Query or QueryOn.
func (rd *Reader) Serve(w http.ResponseWriter, r *http.Request, handler func(http.ResponseWriter) error) error {
	x := &watch{ResponseWriter: w, request: r, answers: &rd.answers, stopping: rd.node.Stopping}
	for {
		err := handler(x)
		if err != nil {
			x.Withholds(digestOfError(err))
		}
		if x.attempt != withheld {
			return err
		}
		x.discard()
		if err := x.pace(r.Context()); err != nil {
			return err
		}
	}
}

// digestOfError returns a digest for the errors with which routes report a missing object.
func digestOfError(err error) uint64 {
	if request.NotFound(err) || request.Denied(err) {
		return memo.Digest([]byte(err.Error()))
	}
	return incomparable
}

// An attemptState is the progress of one call of a handler.
type attemptState byte

const (
	passing  attemptState = iota // the handler's writes reach the client
	reading                      // the handler has called QueryOn, and has not responded yet
	withheld                     // its writes are discarded
)

// A watch is the ResponseWriter of a request, and its state between the calls of its handler.
type watch struct {
	http.ResponseWriter
	request  *http.Request
	answers  *answers
	stopping <-chan struct{}
	attempt  attemptState

	started  bool
	question uint64
	relative bool // the response lists the changes since an index
	entries  bool // the response lists keys with their own indexes
	ofKeys   bool
	staleKey bool // it is one key, from a state that may lack writes that preceded the request

	// The remaining fields are zero unless the request blocks.
	index   uint64   // the client's
	held    uint64   // the digest of the client's response
	after   uint64   // the index up to which the response is known to be the client's
	probing bool     // held is unknown, so this attempt does not wait
	headers []string // the names of those that precede every attempt
	until   time.Time
	due     time.Time // the earliest start of the next attempt
	mode    *acl.Mode // the ACL settings of the last withheld response
	query   *Query    // of this attempt
}

// begin starts an attempt, and makes its query continue from the previous one. q is nil if the request does not block.
func (x *watch) begin(p *request.Params, q *Query) {
	if !x.started {
		x.start(p, q)
	}
	x.attempt = reading
	x.query = q
	if q == nil {
		return
	}
	q.mode = x.mode
	q.until = x.until
	q.after = x.after
	if x.probing {
		q.after = 0
	}
	q.seen = q.after
}

func (x *watch) start(p *request.Params, q *Query) {
	x.started = true
	x.question = questionOf(x.request)
	x.entries = p.Recurse && !p.Keys
	x.ofKeys = strings.HasPrefix(x.request.URL.Path, "/v1/kv/")
	x.staleKey = x.ofKeys && p.Stale && !p.Recurse && !p.Keys
	x.relative = x.entries && p.HasSince
	if q == nil {
		return
	}
	x.index = q.after
	x.after = q.after
	x.until = q.until
	x.headers = slices.Collect(maps.Keys(x.Header()))
	switch {
	case x.relative && p.Pretty:
		x.held = noChangesPretty
	case x.relative:
		x.held = noChanges
	default:
		held, known := x.answers.get(answerKey{x.question, x.index})
		x.held = held
		x.probing = !known
	}
}

// Withholds implements request.Withholder. Its first call decides for the whole attempt.
func (x *watch) Withholds(digest uint64) bool {
	if x.attempt != reading {
		return x.attempt == withheld
	}
	x.attempt = passing
	index, err := strconv.ParseUint(x.Header().Get(indexHeader), 10, 64)
	if err != nil { // the read has failed
		return false
	}
	if digest != incomparable && x.Header().Get(api.MoreHeader) == "true" {
		digest++ // the same page differs from one that ends the list
	}
	if x.keepsWaiting(index, digest) {
		x.attempt = withheld
		x.mode = new(authz.ModeOf(x.request.Context()))
		return true
	}
	// A client that finds a key missing may fail to lock it, and then wait with the index that it has. If the winner has already
	// deleted the key, the response is the same, but the client must receive it.
	if x.relative || (x.ofKeys && digest == notFound) {
		return false
	}
	// Some clients reload their configuration at every new index. Others watch a summary, such as the names of services, to
	// learn of changes that it does not show. Only a list that omits nothing therefore keeps the client's index.
	if x.holds(digest) && index > x.index && x.entries {
		index = x.index
		x.Header().Set(indexHeader, strconv.FormatUint(index, 10))
	}
	x.answers.put(answerKey{x.question, index}, digest)
	return false
}

func (x *watch) holds(digest uint64) bool { return digest != incomparable && digest == x.held }

// keepsWaiting reports whether the request continues after a response, and advances it if so.
func (x *watch) keepsWaiting(index, digest uint64) bool {
	switch {
	case x.query == nil, !time.Now().Before(x.until), x.stopped():
		return false
	case x.probing:
		x.probing = false
		if index == x.index {
			x.held = digest
		}
		return index <= x.index
	case x.staleKey && digest == notFound && index > x.index: // the client may have lost a lock that the probe did not see
		return false
	case !x.holds(digest):
		return false
	case (index <= x.after || x.query.over) && !x.query.reauthorized: // no change has ended the wait
		return false
	}
	x.after = max(x.after, index)
	return true
}

// stopped reports whether the node stops. A request that finds a new index at each attempt never waits, and would not notice.
func (x *watch) stopped() bool {
	select {
	case <-x.stopping:
		return true
	default:
		return false
	}
}

// discard removes the traces of a withheld response.
func (x *watch) discard() {
	x.attempt = passing
	maps.DeleteFunc(x.Header(), func(name string, _ []string) bool { return !slices.Contains(x.headers, name) })
	admission.Release(x)
}

// pace waits until the next attempt is due.
func (x *watch) pace(ctx context.Context) error {
	now := time.Now()
	if earliest := now.Add(-attemptBurst * attemptInterval); x.due.Before(earliest) {
		x.due = earliest
	}
	x.due = x.due.Add(attemptInterval)
	select {
	case <-time.After(min(x.due.Sub(now), x.until.Sub(now))):
		return nil
	case <-x.stopping:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// WriteHeader implements http.ResponseWriter.
func (x *watch) WriteHeader(status int) {
	var digest uint64 = incomparable
	if status == http.StatusNotFound {
		digest = notFound
	}
	if !x.Withholds(digest) {
		x.ResponseWriter.WriteHeader(status)
	}
}

// Write implements http.ResponseWriter. A body that was not announced to Withholds may have further parts, so it cannot be compared.
func (x *watch) Write(b []byte) (int, error) {
	if x.Withholds(incomparable) {
		return 0, ErrWithheld
	}
	return x.ResponseWriter.Write(b)
}

// Unwrap is for http.ResponseController and package admission.
func (x *watch) Unwrap() http.ResponseWriter { return x.ResponseWriter }
