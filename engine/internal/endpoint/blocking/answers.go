// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package blocking

import (
	"net/http"
	"strings"
	"sync"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/memo"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
)

// generationSize is the least number of answers that a node remembers. It remembers at most twice as many. A waiting request
// has its own copy, so an answer only has to last from a response to its client's next request.
const generationSize = 1 << 15

// incomparable is the digest of a response that equals no other.
const incomparable = 0

// An answerKey identifies the response to a question at an index.
type answerKey struct{ question, index uint64 }

// answers remembers the digests of recent responses, because a client names only the index of the one that it has. The zero
// value is ready, and is safe for concurrent use.
type answers struct {
	mu struct {
		sync.Mutex
		recent, older map[answerKey]uint64
	}
}

func (a *answers) get(key answerKey) (digest uint64, known bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.getLocked(key)
}

func (a *answers) getLocked(key answerKey) (digest uint64, known bool) {
	digest, known = a.mu.recent[key]
	if !known {
		digest, known = a.mu.older[key]
	}
	return digest, known
}

// put records a response. If an index has had two, as with ?near, it does not identify the one that a client has.
func (a *answers) put(key answerKey, digest uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if other, known := a.getLocked(key); known && other != digest {
		digest = incomparable
	}
	if a.mu.recent == nil || len(a.mu.recent) >= generationSize {
		a.mu.older = a.mu.recent
		a.mu.recent = map[answerKey]uint64{}
	}
	a.mu.recent[key] = digest
}

// questionOf identifies what a request asks for, and with which token.
func questionOf(r *http.Request) uint64 {
	parts := append(make([]string, 0, 8), request.SecretOf(r), r.URL.Path)
	for pair := range strings.SplitSeq(r.URL.RawQuery, "&") {
		switch name, _, _ := strings.Cut(pair, "="); name {
		case "", "index", "wait", "stale", "max_stale", "consistent", "cached": // they select the state, not what is read from it
		default:
			parts = append(parts, pair)
		}
	}
	return memo.Digest([]byte(memo.Key(parts...)))
}
